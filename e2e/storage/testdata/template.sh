#!/bin/bash
# template.sh BUSYBOX.tar DIR: writes DIR/tools.tar, which adds an SQLite client, a directory reader and the host's tail, top, free and find, in /tools.
set -euo pipefail
root=$2/root
mkdir -p "$root/tools"
tar -xf "$1" -C "$root"
gcc -Wall -o "$root/tools/sqlite-open" "$(dirname "${BASH_SOURCE[0]}")/sqlite-open.c" -lsqlite3
gcc -Wall -o "$root/tools/listing" "$(dirname "${BASH_SOURCE[0]}")/listing.c"
for tool in tail top free find; do
	cp "$(command -v "$tool")" "$root/tools/"
done
mapfile -t libraries < <(ldd "$root"/tools/* | grep -oP '/\S+(?= \(0x)' | sort -u)
cp --parents -L "${libraries[@]}" /lib/terminfo/d/dumb "$root"
tar -cf "$2/tools.tar" -C "$root" .

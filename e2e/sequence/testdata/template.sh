#!/bin/bash
# template.sh BUSYBOX.tar DIR: writes DIR/scribe.tar, whose init runs scribe.c.
set -euo pipefail
root=$2/root
mkdir -p "$root/root/data"
tar -xf "$1" -C "$root"
gcc -Wall -static -s -o "$root/bin/scribe" "$(dirname "${BASH_SOURCE[0]}")/scribe.c"
echo '::respawn:/bin/scribe beat' >"$root/etc/inittab"
tar -cf "$2/scribe.tar" -C "$root" .

#!/bin/bash
# template.sh BUSYBOX.tar DIR: writes DIR/cases.tar, which adds the cases and the host's network tools, in /tools.
# The probes in the directory PROBES replace the cases.
set -euo pipefail
root=$2/root
mkdir -p "$root/tools"
tar -xf "$1" -C "$root"
here=$(dirname "${BASH_SOURCE[0]}")
sources=("$here"/*.c)
if [[ -n ${PROBES:-} ]]; then
	mapfile -t sources < <(find "$here/main.c" "$PROBES" -name '*.c')
	cp -r "$PROBES" "$root/probes"
fi
gcc -static -pthread -Wall -o "$root/bin/cases" "${sources[@]}"

for tool in ip tc bridge ethtool nft ipset xtables-nft-multi xtables-legacy-multi; do
	cp "$(command -v "$tool")" "$root/tools/"
done
for tool in ip{,6}tables-{nft,legacy} {arp,eb}tables-nft; do
	ln -s "xtables-${tool#*-}-multi" "$root/tools/$tool"
done
ln -s /tools/nft "$root/bin/nft"
extensions=(/usr/lib/*/xtables/lib*.so)
mapfile -t libraries < <(ldd "$root"/tools/* "${extensions[@]}" | grep -oP '/\S+(?= \(0x)' | sort -u)
cp --parents -L "${extensions[@]}" "${libraries[@]}" "$root"
tar -cf "$2/cases.tar" -C "$root" .

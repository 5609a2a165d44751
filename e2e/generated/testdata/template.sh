#!/bin/bash
# template.sh BUSYBOX.tar DIR: writes DIR/generated.tar, which adds the generator.
set -euo pipefail
root=$2/root
mkdir -p "$root"
tar -xf "$1" -C "$root"
cd "$(dirname "${BASH_SOURCE[0]}")"
gcc -static -pthread -Wall -Werror -Wno-unused-result -o "$root/bin/generated" ./*.c
tar -cf "$2/generated.tar" -C "$root" .

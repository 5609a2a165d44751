#!/bin/bash
# Unpacks Debian's LXC into the cache, for tests of import and the benchmark. It is not installed: its package would start a bridge and a DHCP server.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

dir=$VZ_CACHE/lxc
if [[ -x $dir/usr/bin/lxc-start ]]; then
	say lxc "$dir: already there"
	exit
fi
apt_lists
mkdir -p "$dir"
cd "$dir"
quiet "$VZ_CACHE/log/lxc.log" apt-get download lxc
dpkg-deb -x lxc_*.deb .
rm lxc_*.deb
say lxc "unpacked into $dir"

#!/bin/bash
# Builds two Debian 13 roots for e2e/vm: $VZ_CACHE/vm/nfs/root, which it boots, and $VZ_CACHE/vm/ceph/root, whose daemons it runs in its own namespaces.
# Installed on the machine itself, these packages would start services on its network.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

[[ $EUID == 0 ]] || die 'building the storage servers needs root'
mkdir -p "$VZ_CACHE"/{vm,log}
exec 9>"$VZ_CACHE/vm/servers.lock"
flock 9
stamp=$(recipe_hash "${BASH_SOURCE[0]}")

# server NAME PACKAGE,...
server() {
	local out=$VZ_CACHE/vm/$1 mirror
	if [[ $(cat "$out/stamp" 2>/dev/null) == "$stamp" ]]; then
		say "$1 server" "$out: already there"
		return
	fi
	apt_lists
	mirror=$(debian_mirror) || die 'no Debian archive among the apt sources of this machine'
	rm -rf --one-file-system "$out"
	mkdir "$out"
	quiet "$VZ_CACHE/log/vm-$1.log" mmdebstrap --mode=root --variant=essential --format=directory --include="$2" \
		--aptopt='APT::Sandbox::User "root"' --dpkgopt=force-unsafe-io \
		--dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/doc/*' \
		trixie "$out/root" "deb $mirror trixie main"
	rm -f "$out"/root/etc/{hostname,resolv.conf,apt/sources.list}
	echo "$stamp" >"$out/stamp"
	say "$1 server" "built $out"
}

server nfs nfs-kernel-server,kmod,iproute2,mount
server ceph ceph-mon,ceph-osd,ceph-mds

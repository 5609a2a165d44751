#!/bin/bash
# Puts this Debian's docker-registry and Debian 13's incus-simplestreams into $VZ_CACHE/image-servers, for e2e/pull. Only the programs are
# unpacked: the registry's package would start a server.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

dir=$VZ_CACHE/image-servers
log=$VZ_CACHE/log/image-servers.log

if [[ ! -x $dir/docker-registry || ! -x $dir/incus-simplestreams ]]; then
	apt_lists
	uri=$(debian_mirror Debian) || die 'no Debian archive among this host'\''s apt sources'
	keyring=$(debian_keyring) || die 'debian-archive-keyring is not installed: the package could not be verified'
	mkdir -p "$dir" "$VZ_CACHE/log"
	work=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	quiet "$log" mmdebstrap --mode=root --variant=extract --format=directory --include=incus-extra \
		--aptopt='Acquire::Languages "none"' --aptopt='APT::Sandbox::User "root"' \
		trixie root "deb [signed-by=$keyring] $uri trixie main"
	quiet "$log" apt-get download docker-registry
	dpkg-deb -x docker-registry_*.deb registry
	quiet "$log" root/usr/bin/incus-simplestreams --version
	mv root/usr/bin/incus-simplestreams registry/usr/bin/docker-registry "$dir"
fi
say image-servers "$dir"

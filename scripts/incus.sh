#!/bin/bash
# Makes a Debian 13 root with Incus and an ssh server in $VZ_CACHE/incus. e2e/switching runs it as the host that containers come from.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

dir=$VZ_CACHE/incus

if [[ ! -d $dir ]]; then
	apt_lists
	uri=$(debian_mirror Debian) || die 'no Debian archive among this host'\''s apt sources'
	keyring=$(debian_keyring) || die 'debian-archive-keyring is not installed: the packages could not be verified'
	mkdir -p "$VZ_CACHE/log"
	work=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf --one-file-system "$work"' EXIT
	quiet "$VZ_CACHE/log/incus.log" mmdebstrap --mode=root --variant=essential --format=directory --include=incus-base,incus-client,dropbear-bin,iproute2,mount \
		--aptopt='Acquire::Languages "none"' --aptopt='APT::Sandbox::User "root"' \
		trixie "$work/root" "deb [signed-by=$keyring] $uri trixie main"
	mv "$work/root" "$dir"
fi
say incus "$dir"

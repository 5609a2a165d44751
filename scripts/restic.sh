#!/bin/bash
# Puts Debian 13's restic into $VZ_CACHE/restic, for the tests: it differs from Debian 12's in what a failed backup leaves, and in its
# messages and exit codes. Only the program is unpacked from the signed package; dpkg does not know of it.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

suite=trixie
dir=$VZ_CACHE/restic/$suite
log=$VZ_CACHE/log/restic.log

if [[ ! -x $dir/restic ]]; then
	apt_lists
	uri=$(debian_mirror Debian) || die 'no Debian archive among this host'\''s apt sources'
	keyring=$(debian_keyring) || die 'debian-archive-keyring is not installed: the package could not be verified'
	mkdir -p "$dir" "$VZ_CACHE/log"
	work=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	quiet "$log" mmdebstrap --mode=root --variant=extract --format=directory --include=restic \
		--aptopt='Acquire::Languages "none"' --aptopt='APT::Sandbox::User "root"' \
		"$suite" "$work/root" "deb [signed-by=$keyring] $uri $suite main"
	quiet "$log" "$work/root/usr/bin/restic" version
	mv "$work/root/usr/bin/restic" "$dir/restic"
fi
say restic "$dir/restic $("$dir/restic" version | cut -d' ' -f2)"

#!/bin/bash
# template-published.sh NAME SUITE PACKAGES: makes NAME.tar, a Debian with the comma-separated packages as they install themselves.
# The tests of e2e/guests/published_test.go call it for the templates that they need.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"
# shellcheck source=template.sh
. "$here/template.sh"

(($# == 3)) || die "usage: $0 NAME SUITE PACKAGES"
name=$1 suite=$2 packages=$3

build() {
	local root=$1 uri expiry=true
	apt_lists
	uri=$(debian_mirror) || die 'no Debian archive among this host'\''s apt sources'
	eval "$(apt-config shell expiry Acquire::Check-Valid-Until/b)" # as the host treats this mirror: testing's index expires in a week
	TMPDIR=$work quiet "$VZ_CACHE/log/template-$name.log" \
		mmdebstrap --mode=root --variant=minbase --format=directory --aptopt='APT::Sandbox::User "root"' \
		--aptopt="Acquire::Check-Valid-Until \"$expiry\"" --include="$packages",iproute2,procps,busybox \
		--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
		--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
		"$suite" "$root" "deb $uri $suite main"
	rm -f "$root/etc/apt/sources.list"
	[[ -L $root/etc/resolv.conf ]] || : >"$root/etc/resolv.conf" # it was this host's
}

mkdir -p "$templates"
exec 9>"$templates/.$name.lock"
flock 9
template "$name" "${BASH_SOURCE[0]}" "$here/template.sh" <(echo "$suite $packages")

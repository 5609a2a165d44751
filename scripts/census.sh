#!/bin/bash
# Writes e2e/census/entries.txt from Debian's headers of each kernel.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh

# Each kernel, and the suite that has it.
kernels='6.1=bookworm 6.12=trixie 7.3=experimental'
dir=$VZ_CACHE/census

# unpack KERNEL SUITE: the headers, into $dir/KERNEL.
unpack() {
	local work uri keyring apt
	apt_lists
	uri=$(debian_mirror) || die 'no Debian archive among this host'\''s apt sources'
	keyring=$(debian_keyring) || die 'debian-archive-keyring is not installed: the packages could not be verified'
	work=$dir/$1.new
	rm -rf "$work"
	mkdir -p "$work/lists/partial"
	echo "deb [signed-by=$keyring] $uri $2 main" >"$work/sources.list"
	: >"$work/status"
	apt=(apt-get -q -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$work/lists"
		-o "Dir::State::status=$work/status" -o "Dir::Cache=$work" -o Acquire::Languages=none -o APT::Sandbox::User=root)
	quiet "$VZ_CACHE/log/census.log" "${apt[@]}" update
	(cd "$work" && quiet "$VZ_CACHE/log/census.log" "${apt[@]}" download "linux-libc-dev/$2")
	compgen -G "$work/linux-libc-dev_$1[.~]*.deb" >/dev/null || die "$2 no longer has Linux $1: change the kernels in $0"
	dpkg-deb -x "$work"/linux-libc-dev_*.deb "$work/root"
	mv "$work/root" "$dir/$1"
	rm -rf "$work"
}

roots=()
for kernel in $kernels; do
	[[ -d $dir/${kernel%=*} ]] || unpack "${kernel%=*}" "${kernel#*=}"
	: >"$dir/${kernel%=*}/asked.txt"
	[[ $(uname -r) != "${kernel%=*}".* ]] ||
		setpriv --reuid 65534 --regid 65534 --clear-groups unshare -Urniupf sh <e2e/census/ask.sh >"$dir/${kernel%=*}/asked.txt"
	roots+=("$dir/${kernel%=*}")
done
go run ./e2e/census/internal/generate -o e2e/census/entries.txt "${roots[@]}"

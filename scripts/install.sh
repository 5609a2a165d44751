#!/bin/bash
# install.sh cli|daemons...: installs from bin/ into $DESTDIR$PREFIX.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh
umask 022
prefix=${PREFIX:-/usr/local}
[[ $prefix =~ ^/[A-Za-z0-9_./+-]*$ ]] || die "PREFIX '$prefix' goes into unit files: give an absolute path without blanks or special characters"
to=${DESTDIR:-}$prefix

put() { install -D -m 0644 /dev/stdin "$to/$1"; }

# help_sections PROGRAM [COMMAND...]: the help of a command and of all below it, as roff.
help_sections() {
	local help sub
	help=$("$@" --help)
	printf '.SH "%s"\n.nf\n' "${*##*/}"
	fold -s -w 120 <<<"$help" | sed 's/\\/\\e/g; s/-/\\-/g; s/^/\\\&/'
	echo .fi
	awk '/^$/ {listed = 0} listed && $1 != "help" && $1 != "completion" {print $1} /Commands:$/ {listed = 1}' <<<"$help" |
		while read -r sub; do help_sections "$@" "$sub"; done
}

# manual PROGRAM SECTION SUMMARY
manual() {
	local name=${1##*/}
	{
		printf '.TH %s %s "" vzcluster\n.SH NAME\n%s \\- %s\n' "${name^^}" "$2" "$name" "$3"
		help_sections "$1"
	} | gzip -9n | put "share/man/man$2/$name.$2.gz"
}

# program DIR NAME SECTION SUMMARY
program() {
	install -D -s "bin/$2" "$to/$1/$2"
	manual "bin/$2" "$3" "$4"
	"bin/$2" completion bash | put "share/bash-completion/completions/$2"
	"bin/$2" completion zsh | put "share/zsh/vendor-completions/_$2"
	"bin/$2" completion fish | put "share/fish/vendor_completions.d/$2.fish"
}

for part; do
	case $part in
	cli)
		program bin vzctl-cluster 1 'run system containers on a cluster and migrate them live'
		for name in vzctl vzlist vzmigrate; do ln -sf vzctl-cluster "$to/bin/$name"; done
		;;
	daemons)
		program sbin vzmaster 8 'vzcluster master'
		program sbin vznode 8 'vzcluster agent'
		install -s bin/vznode-helper "$to/sbin/"
		install packaging/vzcluster-setup.sh "$to/sbin/vzcluster-setup"
		manual "$to/sbin/vzcluster-setup" 8 'set up a vzcluster host'
		for unit in packaging/systemd/*; do
			sed -E "s|^(Exec[A-Za-z]+=)vz|\1$prefix/sbin/vz|" "$unit" | put "lib/systemd/system/${unit##*/}"
		done
		install -D -m 0644 -t "$to/lib/sysctl.d" packaging/sysctl/*
		install -D -m 0644 -t "$to/share/vzcluster" packaging/monitoring/{alerts.yml,dashboard.json}
		install -D -m 0644 -t "$to/share/doc/vzcluster" docs/*.md docs/*.png
		install -D -m 0644 -t "$to/share/doc/vzcluster/design" docs/design/*.md
		;;
	*) die "unknown part '$part': choose cli or daemons" ;;
	esac
done

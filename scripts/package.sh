#!/bin/bash
# Writes Debian packages to dist/, from bin/ and the CRIU of `make deps`. They have the programs' version.
#
#   MAINTAINER   their Maintainer field
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh
# shellcheck source=criu-source.sh
. scripts/criu-source.sh
umask 022
stage=dist/stage
nfpm_version=v2.49.1
nfpm=$VZ_CACHE/nfpm-$nfpm_version/nfpm

# go_licences PACKAGE PROGRAM...: ours, and those of the modules linked into the programs.
go_licences() {
	local doc=$stage/$1/usr/share/doc/$1 module dir
	install -D -m 0644 LICENSE "$doc/copyright"
	go version -m "${@:2}" | awk '$1 == "dep" {print $2}' | sort -u | xargs go list -m -f '{{.Path}} {{.Dir}}' | cat - <(echo "Go $(go env GOROOT)") |
		while read -r module dir; do
			printf '\n==== %s ====\n\n' "$module"
			find "$dir" -maxdepth 1 -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) -exec cat {} +
		done | gzip -9n >"$doc/third-party-licences.gz"
}

# web_licences: those of the libraries in the web page.
web_licences() {
	npm --prefix web ls --omit=dev --all --parseable | tail -n +2 | while read -r dir; do
		printf '\n==== %s ====\n\n' "${dir##*/node_modules/}"
		cat "$dir"/LICENSE*
	done | gzip -9n >"$stage/vzcluster/usr/share/doc/vzcluster/web-licences.gz"
}

# stage_criu: the program with its complete source, as the GPL asks.
stage_criu() {
	local root=$stage/vzcluster-criu archive
	local doc=$root/usr/share/doc/vzcluster-criu source=usr/src/vzcluster-criu
	[[ $("$VZ_CRIU_PREFIX/bin/criu" --version) == *Features:* ]] || die "$VZ_CRIU_PREFIX has no build of our CRIU: run 'make deps'"
	archive=$(criu_source)
	install -D "$VZ_CRIU_PREFIX/bin/criu" "$root/opt/vz/criu/bin/criu"
	install -D -m 0644 -t "$root/$source" "$archive"
	install -D -m 0644 -t "$root/$source/third_party/criu/patches" third_party/criu/patches/*
	install -m 0644 -t "$root/$source/third_party/criu" third_party/criu/{COPYING,README.md,kinds.txt}
	install -t "$root/$source/third_party/criu" third_party/criu/pkg-config.sh
	install -D -t "$root/$source/scripts" scripts/{common,criu,criu-source}.sh
	mkdir -p "$doc"
	cat - third_party/criu/COPYING >"$doc/copyright" <<-TEXT
		This is CRIU $criu_version (https://criu.org), changed by the patches of vzcluster. Both are under the GNU General Public License, version 2.

		The complete source is in /$source: Debian's archive $criu_archive (SHA-256 $criu_sha256),
		the patches, and the scripts that build it:

		    cd /$source && VZ_CRIU_SOURCE=$criu_archive scripts/criu.sh

	TEXT
}

# glibc_of PROGRAM...: the oldest version that they run with.
glibc_of() { readelf -V "$@" | grep -oP 'GLIBC_\K[0-9.]+' | sort -V | tail -n 1; }

[[ -x $nfpm ]] || GOBIN=${nfpm%/*} go install "github.com/goreleaser/nfpm/v2/cmd/nfpm@$nfpm_version"
rm -rf "$stage" dist/vzcluster*.deb
trap 'rm -rf "$stage"' EXIT
DESTDIR=$stage/vzcluster PREFIX=/usr scripts/install.sh daemons
rm -r "$stage/vzcluster/usr/lib/sysctl.d" # the package has it in /etc
DESTDIR=$stage/vzcluster-cli PREFIX=/usr scripts/install.sh cli
go_licences vzcluster bin/vzmaster bin/vznode bin/vznode-helper
go_licences vzcluster-cli bin/vzctl-cluster
web_licences
stage_criu

VERSION=$(bin/vzctl-cluster --version)
GLIBC=$(glibc_of bin/{vzmaster,vznode,vznode-helper,vzctl-cluster})
CRIU_GLIBC=$(glibc_of "$VZ_CRIU_PREFIX/bin/criu")
export VERSION GLIBC CRIU_GLIBC MAINTAINER=${MAINTAINER:-vzcluster}
for config in packaging/deb/*.yaml; do
	"$nfpm" package --config "$config" --packager deb --target dist/ | tail -n 1
done

#!/bin/bash
# Writes Debian packages to dist/, from bin/ and the CRIU of `make deps`.
#
#   VERSION      of the packages (default: from the last commit's time and hash, so that later commits sort higher)
#   MAINTAINER   their Maintainer field
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh
umask 022
stage=dist/stage
nfpm_version=v2.44.1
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

stage_criu() {
	local root=$stage/vzcluster-criu name version
	local doc=$root/usr/share/doc/vzcluster-criu
	[[ -e /opt/vz/criu/origin && -e /opt/vz/lib/criu/criu.sha256 ]] ||
		die "the packages need the private CRIU in /opt/vz with its preload library: run 'make deps' on a Debian without a CRIU of its own"
	mkdir -p "$root/opt" "$doc"
	cp -a /opt/vz "$root/opt"
	{
		echo 'CRIU and its libraries come from the Debian packages below; only the loader path of criu was changed. Their licences are in the'
		echo 'subdirectories, and Debian publishes their sources under these versions. /opt/vz/lib is part of vzcluster (Apache-2.0).'
		cat /opt/vz/criu/origin
	} >"$doc/copyright"
	grep '=' /opt/vz/criu/origin | while IFS='=' read -r name version; do
		dpkg-deb -x "$VZ_CACHE/debs/${name}_${version/:/%3a}"_*.deb "$stage/debian"
		install -D -m 0644 "$stage/debian/usr/share/doc/$name/copyright" "$doc/$name/copyright"
	done
}

[[ -x $nfpm ]] || GOBIN=${nfpm%/*} go install "github.com/goreleaser/nfpm/v2/cmd/nfpm@$nfpm_version"
rm -rf "$stage" dist/vzcluster*.deb
trap 'rm -rf "$stage"' EXIT
DESTDIR=$stage/vzcluster PREFIX=/usr scripts/install.sh daemons
DESTDIR=$stage/vzcluster-cli PREFIX=/usr scripts/install.sh cli
go_licences vzcluster bin/vzmaster bin/vznode
go_licences vzcluster-cli bin/vzctl-cluster
web_licences
stage_criu

VERSION=${VERSION:-$(TZ=UTC git log -1 --date=format-local:%Y%m%d.%H%M%S --format=0~%cd.%h)}
GLIBC=$(readelf -V bin/{vzmaster,vznode,vzctl-cluster} | grep -oP 'GLIBC_\K[0-9.]+' | sort -V | tail -n 1)
export VERSION GLIBC MAINTAINER=${MAINTAINER:-vzcluster}
for config in packaging/deb/*.yaml; do
	"$nfpm" package --config "$config" --packager deb --target dist/ | tail -n 1
done

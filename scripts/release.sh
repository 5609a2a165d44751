#!/bin/bash
# release.sh COMMIT [provider|packages]: prints the directory that has a release's source in src/ and its vzmaster, vznode and vzctl-cluster in bin/,
# on request also its provider, or its Debian packages in dist/. They are taken from the git history, and built once.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh

(($# > 0)) || die "usage: $0 COMMIT [provider|packages]"
commit=$(git rev-parse --verify --quiet "$1^{commit}") || die "the git history lacks the release $1: fetch all of it, with 'git fetch --unshallow'"
[[ $EUID == 0 ]] || VZ_CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/vzcluster
dir=$VZ_CACHE/releases/$commit
mkdir -p "$dir/bin"
exec 9>"$dir/lock"
flock 9

if [[ ! -d $dir/src ]]; then
	rm -rf "$dir/src.new"
	mkdir "$dir/src.new"
	git archive "$commit" | tar -x -C "$dir/src.new"
	mv "$dir/src.new" "$dir/src"
fi

# program NAME DIR: with -trimpath, packages that have not changed since the release come from Go's build cache.
program() {
	[[ ! -x $dir/bin/$1 ]] || return 0
	CGO_ENABLED=1 go -C "$dir/src/$2" build -trimpath -buildvcs=false -tags runc_nocriu,seccomp -o "$dir/$1.new" . >&2
	mv "$dir/$1.new" "$dir/bin/$1"
}

# packages: by the release's own scripts, with its CRIU and its web page, in a copy of its source.
packages() (
	[[ ! -d $dir/dist ]] || exit 0
	VERSION=$(TZ=UTC git log -1 --abbrev=8 --date=format-local:%Y%m%d.%H%M%S --format=0~%cd.%h "$commit")
	export VERSION VZ_CACHE=$dir/cache VZ_CRIU_PREFIX=$dir/criu CGO_ENABLED=1
	rm -rf "$dir/work"
	cp -a "$dir/src" "$dir/work"
	cd "$dir/work"
	scripts/criu.sh 9>&-
	scripts/web.sh build
	go build -trimpath -buildvcs=false -tags runc_nocriu,seccomp -ldflags "-X $(go list -m)/pkg/cluster.Version=${commit:0:8}" -o bin/ ./cmd/...
	scripts/package.sh
	mv dist "$dir/dist"
	rm -rf "$dir/work"
)

for name in vzmaster vznode vzctl-cluster; do
	program "$name" "cmd/$name"
done
[[ ${2-} != provider ]] || program terraform-provider-vzcluster terraform-provider-vzcluster
[[ ${2-} != packages ]] || packages >&2
printf '%s\n' "$dir"

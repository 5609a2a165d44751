#!/bin/bash
# release.sh COMMIT [provider]: prints the directory that has a release's source in src/ and its vzmaster, vznode and vzctl-cluster in bin/,
# on request also its provider. They are taken from the git history, and built once.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh

(($# > 0)) || die "usage: $0 COMMIT [provider]"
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

for name in vzmaster vznode vzctl-cluster; do
	program "$name" "cmd/$name"
done
[[ ${2-} != provider ]] || program terraform-provider-vzcluster terraform-provider-vzcluster
printf '%s\n' "$dir"

#!/bin/bash
# criu-export.sh REPOSITORY: writes the commits after the tag "upstream" to third_party/criu/patches, with fixup commits folded in.
set -euo pipefail
out=$(cd "$(dirname "${BASH_SOURCE[0]}")/../third_party/criu/patches" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git clone -q "${1:?usage: criu-export.sh REPOSITORY}" "$work"
cd "$work"
GIT_SEQUENCE_EDITOR=true git -c user.name=export -c user.email=export@example.invalid rebase -q -i --autosquash upstream
rm -f "$out"/*.patch "$out/series"
for commit in $(git rev-list --reverse upstream..HEAD); do
	name=$(git log -1 --format=%f "$commit" | tr '[:upper:]' '[:lower:]').patch
	git show --format='Subject: %s%n%n%b' "$commit" | grep -vE '^index [0-9a-f]+\.\.' >"$out/$name"
	echo "$name" >>"$out/series"
done

#!/bin/bash
# Prints the version of the programs and packages: the number in VERSION, then the last commit's time and hash, so that later commits sort higher.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

version=$(<VERSION)
if [[ -e .git ]] && commit=$(TZ=UTC git log -1 --abbrev=8 --date=format-local:%Y%m%d%H%M%S --format=%cd.%h 2>/dev/null); then
	version+=+$commit
	git diff --quiet HEAD -- . ':!e2e/results.txt' || version+=.dirty
fi
printf '%s\n' "$version"

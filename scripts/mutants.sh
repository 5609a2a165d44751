#!/bin/bash
# mutants.sh [NAME...]: planted bugs. Each patch in model/mutants takes a rule out of the product, and one of the tests that it names has to notice.
# Says which one did. The exit code is 1 if a bug was not found. Works in a copy.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
tags=${GOTAGS:?run it by: make mutants},failpoints # some of the tests skip without it
root=$PWD
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
git ls-files -co --exclude-standard -z | tar --null -T - --ignore-failed-read -cf - 2>/dev/null | tar -xf - -C "$copy"
cd "$copy"

field() { sed -n "s/^$1: //p" "$2" | head -1; }

missed=0
printf '%-26s %-64s %-44s %s\n' BUG RULE 'FOUND BY' SECONDS
for patch in "$root"/model/mutants/*.patch; do
	name=$(basename "$patch" .patch)
	[[ $# == 0 || " $* " == *" $name "* ]] || continue
	git apply "$patch"
	begin=$SECONDS
	read -ra packages <<<"$(field tests "$patch")"
	# -trimpath: what a former copy has compiled is used again.
	if out=$(go test -trimpath -vet=off -count=1 -failfast -timeout 3m -tags "$tags" "${packages[@]}" 2>&1 | tail -c 1000000); then
		found='NOBODY'
		missed=$((missed + 1))
	elif grep -q 'build failed\|setup failed' <<<"$out"; then
		printf '%s\n' "$out" | tail -20
		echo "$name does not compile"
		exit 1
	else
		found=$(sed -n 's/^ *--- FAIL: \([^ ]*\).*/\1/p' <<<"$out" | tail -1)
		found=${found:-$(sed -n 's/^\t*\(Test[^ ]*\) (.*/\1, which never ended/p' <<<"$out" | head -1)}
	fi
	printf '%-26s %-64s %-44s %d\n' "$name" "$(field rule "$patch")" "${found:-a panic}" $((SECONDS - begin))
	git apply -R "$patch"
done
((missed == 0)) || {
	echo "$missed not found"
	exit 1
}

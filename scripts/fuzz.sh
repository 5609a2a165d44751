#!/bin/bash
# fuzz.sh [NAME...]: runs every fuzz test, or those named, for FUZZTIME each (30 s). What one finds stays in its package's testdata/fuzz, where `make test`
# tries it again.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
tags=${GOTAGS:?run it by: make fuzz}

failed=0
while IFS=: read -r file _ line; do
	name=${line#func }
	name=${name%%(*}
	[[ $# == 0 || " $* " == *" $name "* ]] || continue
	package=./$(dirname "$file")
	# By default each input that reaches new code is minimized for up to a minute, in which nothing else is tried.
	if out=$(go -C "$package" test -vet=off -tags "$tags,failpoints" -run '^$' -fuzz "^$name\$" -fuzztime "${FUZZTIME:-30s}" -fuzzminimizetime 50x 2>&1); then
		printf 'ok    %-32s %-18s %s\n' "$package" "$name" "$(grep -o 'execs: [0-9]*' <<<"$out" | tail -1)"
	else
		printf 'FAIL  %-32s %s\n%s\n' "$package" "$name" "$out"
		failed=1
	fi
done < <(git grep -n --untracked '^func Fuzz' -- '*_test.go')
exit $failed

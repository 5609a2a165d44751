#!/bin/bash
# test.sh ARGS...: go test ARGS..., and after it the slowest tests, and those that were skipped although skips/allowed.txt does not list them.
# With VZ_FAIL_ON_SKIP set, as in CI, such a skip is a failure.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit
sum=(go tool -modfile=tools/go.mod gotestsum)
format=standard-quiet
[[ " $* " != *' -v '* ]] || format=standard-verbose
events=$(mktemp) || exit
trap 'rm -f "$events"' EXIT

rc=0
"${sum[@]}" --format "$format" --hide-summary skipped --jsonfile "$events" -- "$@" || rc=$?
slowest=$("${sum[@]}" tool slowest --num 10 --threshold 2s --jsonfile "$events") && [[ -n $slowest ]] && printf 'the slowest tests:\n%s\n' "$slowest"
go run ./scripts/skips <"$events" || [[ -z ${VZ_FAIL_ON_SKIP-} ]] || rc=1
exit "$rc"

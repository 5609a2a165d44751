#!/bin/bash
# All that can be said about the code without running it. Every check runs; the exit code is 1 if any found something.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit
tags=${GOTAGS:?run it by: make check}
failed=()

# check NAME COMMAND...: a check fails by its exit code.
check() {
	local name=$1 out begin=$SECONDS
	shift
	if out=$("$@" 2>&1); then
		printf 'ok    %-50s %3d s\n' "$name" $((SECONDS - begin))
	else
		printf 'FAIL  %s\n%s\n' "$name" "$out"
		failed+=("$name")
	fi
}

formatted() {
	local bad
	bad=$(git ls-files -co --exclude-standard '*.go' | grep -v '\.pb\.go$' | xargs -r gofmt -l) || return
	[[ -z $bad ]] || {
		echo "not as gofmt writes it: $bad"
		return 1
	}
}

# Nobody connects without knowing to whom; and nobody but pkg/rpc makes gRPC connections and servers, so that it stays so.
secured() {
	local bad
	bad=$(git grep -nE 'InsecureSkipVerify|insecure\.NewCredentials|grpc\.(NewClient|NewServer|Dial|DialContext)\(' -- '*.go' \
		':!pkg/rpc/client.go' ':!pkg/rpc/server.go' ':!e2e/bench/store' ':!pkg/store' ':!*_test.go' | grep -vE ':[0-9]+:\s*//')
	[[ -z $bad ]] || {
		printf 'connections without an identity, or made outside pkg/rpc:\n%s\n' "$bad"
		return 1
	}
	! git grep -n 'InsecureSkipVerify' -- '*.go'
}

# What protoc says of its own version is not a difference.
generated() {
	local dir rc=0
	dir=$(mktemp -d) || return
	scripts/proto.sh "$dir" && diff -ru -I '^//.*\bprotoc  *v' -x '*_test.go' -x doc.go proto/vzpb "$dir" || rc=1
	rm -rf "$dir"
	((rc == 0)) || echo 'proto/vzpb is not what proto/*.proto gives: run `make proto`'
	return $rc
}

# lint MODULE [FLAG...]: one of the other modules.
lint() {
	local tool
	tool=$(go tool -modfile=tools/go.mod -n staticcheck) && (cd "$1" && go vet "${@:2}" ./... && "$tool" "${@:2}" ./... && go mod tidy -diff)
}

# A package in which some file depends on the tag failpoints must also compile without it, tests included.
vet() {
	local without
	mapfile -t without < <(git grep -l --untracked '^//go:build .*failpoints' -- '*.go' | sed 's|^|./|; s|/[^/]*$||' | sort -u)
	go vet -tags "$tags,failpoints" ./... && go vet -tags "$tags" "${without[@]}"
}

shell() {
	git ls-files -co --exclude-standard '*.sh' .ci/run | xargs -r shellcheck -x -P SCRIPTDIR -e SC2016,SC2119,SC2120
}

# Findings that the code can reach fail. The database of vulnerabilities is on the network: not being able to ask it says
# nothing about the code, so that is reported in a line and is no failure.
vulnerabilities() {
	local out rc=0
	out=$(timeout 900 go tool -modfile=tools/go.mod govulncheck -tags "$tags" ./... 2>&1) || rc=$?
	if ((rc == 0)); then
		printf 'ok    govulncheck\n'
	elif grep -q '^govulncheck: fetching vulnerabilities:' <<<"$out"; then
		printf 'skip  govulncheck: its database cannot be reached from this machine, so nothing was looked up\n'
	else
		printf 'FAIL  govulncheck (exit %d)\n%s\n' "$rc" "$out"
		failed+=(govulncheck)
	fi
}

check 'go vet' vet
check staticcheck go tool -modfile=tools/go.mod staticcheck -tags "$tags,failpoints" ./... # what only tests with failpoints use is used
check gofmt formatted
check 'no connection without an identity' secured
check 'generated code is fresh' generated
check 'every method says who may call it' go run ./pkg/auth/methods
check 'go.mod is tidy' go mod tidy -diff
check 'tools: go vet, staticcheck, go.mod' lint tools
check 'provider: go vet, staticcheck, go.mod' lint terraform-provider-vzcluster -tags "$tags,failpoints"
check shellcheck shell
check 'OpenAPI document' scripts/openapi.sh
check 'web page: linter' scripts/web.sh lint
check 'web page: types' scripts/web.sh types
check 'alert rules and dashboard' scripts/monitoring.sh
for part in api protos openapi flags; do
	check "compatible with the last release: $part" scripts/compat.sh "$part"
done
vulnerabilities

if ((${#failed[@]})); then
	printf 'check: %d failed: %s\n' "${#failed[@]}" "$(IFS=,; echo "${failed[*]}")"
	exit 1
fi
echo 'check: all ok'

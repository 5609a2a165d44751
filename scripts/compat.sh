#!/bin/bash
# compat.sh api|protos|openapi|flags [RELEASE]: fails if this tree breaks what the last release has promised in docs/compatibility.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh
: "${GOTAGS:?run it by: make check}"

last_release=8d99bff0
release=$(scripts/release.sh "${2:-$last_release}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

compat() { go -C tools run ./internal/compat "$@"; }

case ${1-} in
api) compat api "$release/src" "$PWD" ;;
protos)
	(cd tools && npm_packages)
	cd proto
	BUF_CACHE_DIR=$work ../tools/node_modules/.bin/buf breaking --against "$release/src/proto" --config '{"version": "v2", "breaking": {"use": ["PACKAGE"]}}'
	;;
openapi)
	# 8d99bff0 lists one parameter twice, which oasdiff takes for one that was removed.
	go -C "$release/src" run ./pkg/master/internal/rest/openapi |
		jq '(.paths[][].parameters | arrays) |= unique_by(.in, .name)' >"$work/old.json"
	# Its document says that answers may gain enum values. These topics have been added, and any other value still needs a decision.
	go run ./pkg/master/internal/rest/openapi |
		jq '(.. | objects | select(.enum | arrays | index("replica-stale")) | .enum) -= ["node-offline", "crash", "container-down", "unhealthy-after-move"]' >"$work/now.json"
	go tool -modfile=tools/go.mod oasdiff breaking --fail-on WARN "$work/old.json" "$work/now.json"
	;;
flags)
	scripts/build.sh vzmaster vznode vzctl-cluster >/dev/null
	compat flags "$release" "$PWD/bin"
	;;
*) die "usage: $0 api|protos|openapi|flags [RELEASE]" ;;
esac

#!/bin/bash
# Checks the REST API's document with a public OpenAPI validator. Only installing its locked npm packages needs the network.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../tools/openapi"
# shellcheck source=common.sh
. ../../scripts/common.sh

command -v npm >/dev/null || die "no npm: run 'make deps'"
if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --no-audit --no-fund --loglevel=error >/dev/null
	cp package-lock.json node_modules/.installed
fi
go -C ../.. run ./pkg/master/internal/rest/openapi | node check.js

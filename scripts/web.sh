#!/bin/bash
# web.sh build|lint|types|format|test: runs that script of web/package.json, with the locked npm packages.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../web"
# shellcheck source=common.sh
. ../scripts/common.sh

if ! command -v npm >/dev/null; then
	[[ $1 == build ]] || die "no npm: run 'make deps'"
	warn web "no npm, so vzmaster is built without its web page; 'make deps' installs it"
	exit
fi
if ! cmp -s package-lock.json node_modules/.installed; then
	npm ci --no-audit --no-fund --loglevel=error >/dev/null
	cp package-lock.json node_modules/.installed
fi
[[ $1 != build ]] || rm -rf ../pkg/master/internal/webui/static/assets
npm run --silent "$1"

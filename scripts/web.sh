#!/bin/bash
# web.sh build|lint|types|format|test: runs that script of web/package.json, with the locked npm packages.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../web"
# shellcheck source=common.sh
. ../scripts/common.sh

if ! command -v npm >/dev/null; then
	[[ $1 == build ]] || die "no npm: install Node.js 18 or newer"
	warn web "no npm, so vzmaster is built without its web page; run make as root, or install Node.js"
	exit
fi
npm_packages
[[ $1 != build ]] || rm -rf ../pkg/master/internal/webui/static/assets
npm run --silent "$1"

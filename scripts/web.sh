#!/bin/bash
# web.sh build|lint|types|format|test: runs that script of web/package.json, with the locked npm packages.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../web"
# shellcheck source=common.sh
. ../scripts/common.sh

npm_packages
# openapi-typescript is among the tools: it needs the API of TypeScript 5, and the page is checked by TypeScript 7.
[[ $1 != types ]] || (cd ../tools && npm_packages)
[[ $1 != build ]] || rm -rf ../pkg/master/internal/webui/static/assets
npm run --silent "$1"

#!/bin/bash
# Checks the REST API's document with a public OpenAPI validator. Only installing its locked npm packages needs the network.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../tools"
# shellcheck source=common.sh
. ../scripts/common.sh

npm_packages
go -C .. run ./pkg/master/internal/rest/openapi | node openapi/check.js

#!/bin/bash
# Checks the alert rules and the dashboard's queries with promtool.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../packaging/monitoring"
# shellcheck source=common.sh
. ../../scripts/common.sh
PATH=$PATH:$VZ_CACHE/bin
command -v promtool >/dev/null || die "no promtool: run 'make check' as root once"

promtool check rules alerts.yml
promtool test rules alerts_test.yml
# promtool parses only rules, so each query becomes one.
promtool check rules <(jq '{groups: [{name: "dashboard", rules: [.panels[].targets[].expr] | to_entries |
	map({record: "query\(.key)", expr: .value | gsub("\\$__(rate_interval|interval|range)"; "5m")})}]}' dashboard.json)

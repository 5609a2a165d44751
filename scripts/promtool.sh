#!/bin/bash
# Puts promtool, which checks the alert rules, into $VZ_CACHE/bin. Debian 12 has it only in the server's package, whose installation would
# start a Prometheus.
set -euo pipefail
# shellcheck source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

if ! promtool=$(PATH=$PATH:$VZ_CACHE/bin command -v promtool); then
	promtool=$VZ_CACHE/bin/promtool
	apt_lists
	package=prometheus
	[[ -z $(apt-cache search --names-only '^promtool$') ]] || package=promtool
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	(cd "$work" && quiet "$VZ_CACHE/log/promtool.log" apt-get -q download "$package")
	dpkg-deb --fsys-tarfile "$work"/*.deb | tar -x -C "$work" ./usr/bin/promtool
	install -D "$work/usr/bin/promtool" "$promtool"
fi
say promtool "$promtool"

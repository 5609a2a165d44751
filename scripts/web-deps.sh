#!/bin/bash
# Installs what builds and tests the web page, and promtool, which checks the alert rules.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

# By program, not by package: Node.js often comes from elsewhere, and brings its own npm.
todo=()
for pair in node=nodejs npm=npm chromium=chromium curl=curl jq=jq; do
	command -v "${pair%=*}" >/dev/null || todo+=("${pair#*=}")
done
mapfile -t -O "${#todo[@]}" todo < <(missing fonts-dejavu-core)
((${#todo[@]} == 0)) || apt_install "${todo[@]}"
node=$(node --version)
dpkg --compare-versions "${node#v}" ge 18 || die "node is $node, needs 18 or newer"
say web "node $node, $(command -v chromium)"

# Debian 12 has promtool only in the server's package, whose installation would start a Prometheus.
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

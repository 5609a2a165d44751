#!/bin/sh
# Raises the kernel's limits, and restarts the daemons that are enabled or running. Containers are in another unit and keep running.
set -e
[ "$1" = configure ] && [ -d /run/systemd/system ] || exit 0
vzcluster-setup limits || echo "the kernel's limits were not raised; see 'vznode check'" >&2
systemctl daemon-reload
for unit in vzcluster-network vzmaster vznode; do
	deb-systemd-invoke restart "$unit.service" 2>/dev/null || echo "$unit did not start; see 'journalctl -u $unit'" >&2
done

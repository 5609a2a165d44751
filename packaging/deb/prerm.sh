#!/bin/sh
# Stops the daemons on removal. Containers keep running.
set -e
[ "$1" = remove ] && [ -d /run/systemd/system ] || exit 0
deb-systemd-invoke stop vznode.service vzmaster.service vzcluster-network.service

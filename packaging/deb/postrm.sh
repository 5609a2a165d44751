#!/bin/sh
# Not even a purge deletes containers, keys or the cluster's state. There is no daemon-reload: systemd would forget that it has delegated the cgroups of
# containers that still run.
set -e
[ "$1" = purge ] || exit 0
for unit in vzmaster vznode vzcluster-network; do
	rm -f "/etc/systemd/system/multi-user.target.wants/$unit.service"
done
echo 'vzcluster: kept /vz, /var/lib/vzmaster and /etc/vzcluster'

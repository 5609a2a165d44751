#!/bin/bash
# ceph.sh ROOT DIR ADDRESS: runs a Ceph cluster from ROOT, with its data in DIR. Needs mount and pid namespaces of its own.
# DIR/secret, the key of Ceph's client.vz, appears when all is ready.
set -eux
if (($# == 3)); then
	mount --bind "$1" "$1"
	mount --bind "$2" "$1/srv"
	mount --rbind /dev "$1/dev"
	mount -t proc proc "$1/proc"
	for dir in run tmp etc/ceph var/lib/ceph var/log; do
		mount -t tmpfs none "$1/$dir"
	done
	cp "$0" "$1/tmp/ceph.sh"
	exec chroot "$1" /tmp/ceph.sh "$3"
fi
address=$1

mkdir -p /srv/{mon,osd,mds} /run/ceph
fsid=$(cat /proc/sys/kernel/random/uuid)
cat >/etc/ceph/ceph.conf <<END
[global]
fsid = $fsid
mon host = $address
public addr = $address
mon data = /srv/mon
osd data = /srv/osd
mds data = /srv/mds
log to file = false
mon cluster log to file = false
mon data avail crit = 1
osd objectstore = memstore
memstore device bytes = 4294967296
osd pool default size = 1
osd crush chooseleaf type = 0
mds beacon grace = 600
END
admin=/etc/ceph/ceph.client.admin.keyring
ceph-authtool -C $admin -g -n client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mds 'allow *'
ceph-authtool $admin -g -n mon. --cap mon 'allow *'
monmaptool --create --fsid "$fsid" --addv a "[v2:$address:3300,v1:$address:6789]" /tmp/monmap
ceph-mon -i a --mkfs --monmap /tmp/monmap --keyring $admin
ceph-mon -i a -f &
osd=$(cat /proc/sys/kernel/random/uuid)
ceph osd new "$osd"
ceph auth get-or-create osd.0 mon 'profile osd' osd 'allow *' -o /srv/osd/keyring
ceph-osd -i 0 --mkfs --osd-uuid "$osd"
ceph-osd -i 0 -f &
ceph auth get-or-create mds.a mon 'profile mds' osd 'allow *' mds 'allow *' -o /srv/mds/keyring
ceph-mds -i a -f &
ceph osd pool create meta 4
ceph osd pool create data 4
ceph fs new containers meta data
ceph fs authorize containers client.vz / rw >/dev/null
until ceph mds stat | grep up:active; do sleep 2; done
# Without a manager daemon, statfs shows free space only under a quota.
/usr/bin/python3 -c 'import cephfs; fs = cephfs.LibCephFS(conffile=""); fs.mount(); fs.setxattr("/", "ceph.quota.max_bytes", b"4294967296", 0); fs.shutdown()'
ceph auth get-key client.vz -o /srv/secret.new
mv /srv/secret{.new,}
wait -n

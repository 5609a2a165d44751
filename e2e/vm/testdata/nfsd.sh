#!/bin/sh -ex
# The init of a virtual machine that runs the kernel's NFS server, at the address in /etc/address.
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
modprobe nfsd
mount -t nfsd nfsd /proc/fs/nfsd
ip link set lo up
ip link set eth0 up
ip addr add "$(cat /etc/address)/24" dev eth0
mkdir -p /srv/nfs3 /srv/nfs4 /run/rpcbind /var/lib/nfs/v4recovery
for version in 3 4; do
	echo "/srv/nfs$version 192.0.2.0/24(rw,sync,no_root_squash,no_subtree_check,fsid=$version)"
done >/etc/exports
rpcbind
exportfs -a
rpc.mountd
rpc.nfsd --grace-time 10 4
echo NFS is ready
exec sleep infinity

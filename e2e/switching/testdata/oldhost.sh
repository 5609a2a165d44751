#!/bin/bash
# oldhost.sh lxc|incus CACHE KEYS [DIR]: runs the host that containers come from, with an ssh server at port 2222, in a mount namespace of its own
# on a lab node. Its containers share that node's bridge, and it has that node's DIR.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
kind=$1 cache=$2 key=$(cat "$3/key.pub") dir=/vz/old
rm -rf $dir
mkdir -p $dir/{upper,work,root,bin,lxc,incus,signals}
chmod 1777 $dir/signals
cp "$here"/old/* $dir/bin
chmod -R a+rX $dir/bin
if [[ $kind == incus ]]; then
	rm $dir/bin/pct
	mount -t overlay -o "lowerdir=$cache/incus,upperdir=$dir/upper,workdir=$dir/work" overlay $dir/root
	mkdir -p $dir/root/{$dir/{bin,signals},templates,former}
	mount --bind "$cache/templates" $dir/root/templates
	mount --bind $dir/incus $dir/root/var/lib/incus
	for d in /proc /sys /dev $dir/bin $dir/signals ${4:+"$4"}; do
		mount --mkdir --rbind "$d" "$dir/root$d"
	done
	cd $dir/root
	pivot_root . former
	umount -l /former
	mount -t tmpfs tmpfs /run
	mount --make-rshared /
else
	mount -t overlay -o "lowerdir=/etc,upperdir=$dir/upper,workdir=$dir/work" overlay /etc
	mount --mkdir --bind -o ro "$cache" $dir/cache # it may be below /root
	mount -t tmpfs -o mode=700 tmpfs /root
	mkdir -p /etc/lxc /etc/pve/lxc
	echo "lxc.lxcpath = $dir/lxc" >/etc/lxc/lxc.conf
	ln -s $dir/cache/lxc/usr/bin/* $dir/bin
	ln -s $dir/cache/templates $dir/templates
fi
echo root:900000:65536 | tee /etc/subuid >/etc/subgid
install -d -m 700 /root/.ssh /etc/dropbear
echo "$key" >/root/.ssh/authorized_keys
printf '%s\n' 'echo Welcome to the old host' "PATH=$dir/bin:\$PATH" >/root/.bashrc
if [[ $kind == incus ]]; then
	PATH=/usr/libexec/incus:$PATH incusd >/var/log/incusd.log 2>&1 &
fi
exec dropbear -F -E -R -s -p 2222 -P /run/dropbear.pid

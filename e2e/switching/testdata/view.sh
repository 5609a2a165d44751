#!/bin/sh
# Runs in a guest, and prints what an import must not change.
systemctl is-system-running --wait >/dev/null
/lib/systemd/systemd-networkd-wait-online --timeout 10 --interface eth0:routable
uname -n
stat -c '%n %u:%g %a' /home/* /home/*/* /mnt/* /mnt/*/*
awk '$5 ~ "^/mnt/" { print $5, substr($6, 1, 2) }' /proc/self/mountinfo | sort
for user in 0 1000 1001; do
	for file in /mnt/*/*; do
		setpriv --reuid $user --regid $user --clear-groups sh -c "test -r $file && echo $user reads $file; test -w $file && echo $user writes $file"
	done
done
ip -o address show scope global | awk '{ print $2, $4 }' | sort
for version in -4 -6; do
	ip $version route | sed -E 's/ (proto|metric|pref|src) [^ ]+| onlink//g; s/ +$//' | sort -u
done

# shellcheck shell=bash
# What docs/ansible.md assumes: a key, the network main, and a template with an ssh server.
export HOME=$PWD LC_ALL=C.UTF-8 ANSIBLE_HOST_KEY_CHECKING=false ANSIBLE_PRIVATE_KEY_FILE=$PWD/.ssh/id_ed25519 ANSIBLE_HOME=$PWD/.ansible
export ANSIBLE_SSH_ARGS='-F /dev/null -o UserKnownHostsFile=/dev/null -o ConnectionAttempts=30' ANSIBLE_INVENTORY_UNPARSED_FAILED=true
mkdir .ssh root
ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
tar xf "$BUSYBOX" -C root
for file in /usr/sbin/dropbear $(ldd /usr/sbin/dropbear | grep -o '/[^ ]*'); do install -D "$file" "root$file"; done
mkdir root/etc/dropbear
echo '::respawn:/usr/sbin/dropbear -F -R -s' >>root/etc/inittab
vzctl-cluster template import debian-13 root
vzctl-cluster network create main --driver bridged --subnet 10.77.0.0/16 --range 10.77.8.1-10.77.8.50
vzctl-cluster network default main
exec </dev/null

# shellcheck shell=bash
# The routes that take several calls, beyond their examples in docs/api.md.
vzctl-cluster context export pki
TOKEN=$(vzctl-cluster api-token create routes --role operator)
call() { curl -sS --cacert pki/ca.pem -H "Authorization: Bearer $TOKEN" "$URL/v1$1" "${@:2}"; }
vz() { call "$@" --fail-with-body; }
refused() { call "${@:3}" | tee /dev/stderr | jq -e --arg code "$1" --arg text "$2" '.code == $code and (.detail | contains($text))'; }
in_guest() { vzctl-cluster exec "$1" -- sh -c "$2"; }

xz -0 <"$BUSYBOX" >rootfs.tar.xz
vz /templates/converted --upload-file rootfs.tar.xz
vzctl-cluster create a --ostemplate converted --ram 64M --tag routes

# Logins leave a stopped container stopped.
ssh-keygen -q -t ed25519 -N '' -f key
jq -n --rawfile key key.pub '{ssh_keys: [$key], passwords: [{user: "root", password: "$(a) b"}]}' | vz /containers/a/logins --json @-
vz /containers/a | jq -e '.state == "stopped"'
jq -n --rawfile key key '{ssh_keys: [$key]}' | refused INVALID_ARGUMENT 'ssh_keys[0]: this is a private key' /containers/a/logins --json @-
refused FAILED_PRECONDITION '' '/containers/a/files?path=/etc/passwd'
vz /containers/a/restart -X POST -H 'Idempotency-Key: restart-a'
vzctl-cluster job wait restart-a
vz '/containers/a/files?path=/root/.ssh/authorized_keys' | cmp - key.pub
in_guest a 'grep -q "^root:[^*]" /etc/shadow'

head -c 3000000 /dev/urandom >big
vz '/containers/a/files?path=/srv/a%20b&mode=600&owner=nobody' --upload-file big
vz '/containers/a/files?path=/srv/a%20b' | cmp - big
[[ $(in_guest a 'stat -c "%a %U" "/srv/a b"') == '600 nobody' ]]
vz '/containers/a/files?path=/srv&recursive' >srv.tar
vz '/containers/a/files?path=/copy&recursive' --upload-file - <srv.tar
in_guest a 'cmp "/srv/a b" "/copy/a b"'
refused NOT_FOUND 'no such file' '/containers/a/files?path=/none'
refused INVALID_ARGUMENT 'a directory' '/containers/a/files?path=/new/' -X PUT --data-binary x
refused FAILED_PRECONDITION 'not a regular file' '/containers/a/files?path=/srv' -X PUT --data-binary x

vz /containers/a/export -X POST -o a.tar.zst
for _ in {1..40}; do # the answer races with the upload
	refused ALREADY_EXISTS 'with `as`' /restores -F file=@a.tar.zst
	refused INVALID_ARGUMENT 'file: ' /restores -F file=@big
done
head -c 2000000 a.tar.zst >cut.tar.zst
call /restores -F 'options={"as": "cut"}' -F file=@cut.tar.zst | jq -e '.status >= 400'
vz /restores -F 'options={"as": "b", "start": true, "spec": {"resources": {"memory_bytes": 1e8}}}' -F file=@a.tar.zst |
	jq -e '.container | .state == "running" and .spec.resources.memory_bytes == 1e8 and .spec.tags == ["routes"]'
vz '/containers/b/files?path=/srv/a%20b' | cmp - big

mkdir -p root/etc/vzdump
tar xf "$BUSYBOX" -C root
printf '%s\n' 'hostname: pve' 'memory: 64' 'rootfs: local:x,size=1G' 'unprivileged: 1' 'tags: routes;prod' 'hookscript: local:x' \
	'net0: name=eth0,bridge=vmbr0,ip=10.77.9.1/16' >root/etc/vzdump/pct.conf
tar c -C root . | zstd -q >vzdump-lxc-801-x.tar.zst
vz /imports -F 'options={"dry_run": true}' -F file=@vzdump-lxc-801-x.tar.zst | jq -e '.format == "proxmox" and any(.no_equivalent[]; .parameter == "hookscript")'
refused NOT_FOUND '' /containers/801
refused PERMISSION_DENIED '' /imports -F 'options={"spec": {"privileged": true}}' -F file=@vzdump-lxc-801-x.tar.zst
refused PERMISSION_DENIED '' /imports -F 'options={"conf": "rootfs: x", "grant": ["privileged"]}' -F file=@vzdump-lxc-801-x.tar.zst
vz /imports -F 'options={"spec": {"net": {"addresses": ["10.77.9.2/255.255.0.0"]}}}' -F file=@vzdump-lxc-801-x.tar.zst |
	jq -e '.blockers == [] and (.container | .ctid == "801" and .state == "running" and .spec.net.addresses == ["10.77.9.2/16"] and .spec.tags == ["prod", "routes"])'
in_guest pve 'ip address show eth0 | grep -q 10.77.9.2/16 && ! test -e /etc/vzdump'
refused ALREADY_EXISTS 'with `as`' /imports -F file=@vzdump-lxc-801-x.tar.zst

rm root/etc/vzdump/pct.conf
printf 'PHYSPAGES="0:64M"\nIP_ADDRESS="10.77.9.3/255.255.0.0"\nDESCRIPTION="Caf\xe9"\n' >root/etc/vzdump/vps.conf
tar cz -C root . >vzdump-openvz-802-x.tar.gz
vz /imports -F 'options={"spec": {"tags": ["routes"]}}' -F file=@vzdump-openvz-802-x.tar.gz |
	jq -e '.format == "openvz" and (.container | .ctid == "802" and .state == "running" and .spec.description == "Café" and .spec.net.addresses == ["10.77.9.3/16"])'

[[ $(vz /capacity --json '{"spec": {"resources": {"memory_bytes": 134217728}}}' | jq .count) == $(vzctl-cluster -j capacity --ram 128M | jq .count) ]]
vz /capacity/lose --json '{"nodes": ["n1"]}' | jq -e .fits
refused NOT_FOUND n9 /capacity/lose --json '{"nodes": ["n9"]}'
vz /dump >cluster.txt
vzctl-cluster simulate -f cluster.txt evacuate n1
until vz "/nodes/$(vzctl-cluster list -H -o node a)/usage" | jq -e 'any(.items[]; .memory_bytes > 0)'; do sleep 1; done

[[ $(vz '/containers?tags=routes&tags=prod' | jq -r '.containers[].name') == pve ]]
for ctid in $(vzctl-cluster list -a -1 --tag routes); do vzctl-cluster destroy "$ctid" --force; done
[[ -z $(vzctl-cluster list -a -1) ]]

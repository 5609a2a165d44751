#!/bin/bash
# Makes in $SCRATCH what the browser's tests need: the restic repository offsite, a vzdump archive, a template and two images.
# restic waits for its password for as long as the file $SCRATCH/hold exists.
set -euo pipefail
mkdir -p "$SCRATCH"/{root,meta/etc/vzdump}
cd "$SCRATCH"

cat >password <<END
#!/bin/sh
while [ -e "$SCRATCH/hold" ]; do /bin/sleep 0.1; done
echo secret
END
chmod +x password
RESTIC_PASSWORD=secret restic init --quiet --no-cache --repo offsite
printf '%s\n' "RESTIC_REPOSITORY=$SCRATCH/offsite" "RESTIC_PASSWORD_COMMAND=$SCRATCH/password" | install -m 600 /dev/stdin offsite.env

cp "$TEMPLATES/busybox.tar" .
tar xf busybox.tar -C root
echo 'from Proxmox' >root/origin
printf '%s\n' 'arch: amd64' 'hostname: moved' 'memory: 128' 'cores: 1' 'rootfs: local:subvol-701-disk-0,size=1G' 'unprivileged: 1' \
	'hookscript: local:snippets/<img src=x onerror=alert(1)>' >meta/etc/vzdump/pct.conf
tar c -C meta ./etc/vzdump/pct.conf -C ../root . | zstd -q >vzdump-lxc-701-2026_01_01-00_00_00.tar.zst

echo '[{"Config":"config.json","Layers":["busybox.tar"]}]' >manifest.json
for release in 1 2; do
	cat >config.json <<END
{"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <busybox.tar | cut -c-64)"]},
 "config": {"Cmd": ["sh", "-c", "echo $release \$WORD | tee -a /data/starts; exec sleep 1d"]}}
END
	tar cf "greeter-$release.tar" manifest.json config.json busybox.tar
done

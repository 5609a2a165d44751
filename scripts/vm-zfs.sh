#!/bin/bash
# Builds the host debian-13-zfs of vm-images.sh, and compiles Debian's zfs-dkms for its kernel into $VZ_CACHE/vm/zfs-modules.
# That takes some minutes, and is repeated only for another kernel or OpenZFS. Only VMs load these modules.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

"$here/vm-images.sh" debian-13-zfs
exec 9>"$VZ_CACHE/vm/zfs.lock"
flock 9

host=$VZ_CACHE/vm/debian-13-zfs out=$VZ_CACHE/vm/zfs-modules
kernel=$(ls "$host/modules")
version=$(dpkg-query --admindir="$host/root/var/lib/dpkg" -W -f '${Version}' zfsutils-linux)
stamp="$(recipe_hash "${BASH_SOURCE[0]}") $kernel $version"
if [[ $(cat "$out/stamp" 2>/dev/null) == "$stamp" ]]; then
	say 'ZFS modules' "$out: already there"
	exit
fi

apt_lists
mirror=$(debian_mirror) || die 'no Debian archive among the apt sources of this machine'
rm -rf --one-file-system "$out"
mkdir "$out"
# The packages are only unpacked: installed, they would bring a kernel, and compile with debug information.
cat >"$out/compile" <<HOOK
#!/bin/sh -e
export APT_CONFIG="\$MMDEBSTRAP_APT_CONFIG"
cd "\$1/.."
apt-get download zfs-dkms=$version linux-headers-$kernel linux-headers-${kernel%-*}-common linux-kbuild-${kernel%-*} ||
	{ echo "Debian may have replaced these versions: remove $host, and run this again"; exit 1; }
for deb in *.deb; do dpkg-deb --fsys-tarfile "\$deb" | tar -x --keep-directory-symlink -C "\$1"; done
chroot "\$1" sh -ec '
	sed -i /^CONFIG_DEBUG_INFO/d /usr/src/linux-headers-$kernel/include/config/auto.conf
	cd /usr/src/zfs-*
	./configure --with-config=kernel --disable-debuginfo --disable-dependency-tracking \\
		--with-linux=/usr/src/linux-headers-${kernel%-*}-common --with-linux-obj=/usr/src/linux-headers-$kernel
	make -C module'
HOOK
chmod +x "$out/compile"
TMPDIR=$out quiet "$VZ_CACHE/log/vm-zfs-modules.log" mmdebstrap --mode=root --variant=essential --format=directory \
	--include=gcc,make,libc6-dev,libelf1t64,libssl3t64,mawk,file,kmod --aptopt='APT::Sandbox::User "root"' --dpkgopt=force-unsafe-io \
	--customize-hook="$out/compile" trixie "$out/root" "deb $mirror trixie main contrib"
cp "$out"/root/usr/src/zfs-*/module/{spl,zfs}.ko "$out"
rm -rf --one-file-system "$out"/{root,compile,*.deb}
echo "$stamp" >"$out/stamp"
say 'ZFS modules' "built OpenZFS $version for Linux $kernel in $out"

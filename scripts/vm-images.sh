#!/bin/bash
# vm-images.sh RELEASE...: builds what e2e/vm boots, for debian-12, debian-13 and debian-13-zfs. In $VZ_CACHE/vm/RELEASE:
#
#   root/      a host with systemd, udev, sshd and AppArmor's stock profiles
#   vmlinux    the release's stock kernel, decompressed here because that is slow under emulation
#   modules/   its modules, without drivers for hardware that QEMU does not have
#   initrd     mounts the root disk
#
# Kernels are kept apart from roots, so that a host can reboot into another release's kernel.
# debian-13-zfs also has LXC, iptables, rsync and the tools of OpenZFS, whose modules vm-zfs.sh builds.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

build_root() {
	local suite=$1 packages=$2 mirror
	apt_lists
	mirror=$(debian_mirror) || die 'no Debian archive among the apt sources of this machine'
	cat >"$work/fetch-kernel" <<-'HOOK'
		#!/bin/sh -e
		export APT_CONFIG="$MMDEBSTRAP_APT_CONFIG"
		cd "$1/.."
		apt-get download "$(apt-cache depends linux-image-amd64 | awk '/Depends: linux-image-/ {print $2; exit}')"
	HOOK
	chmod +x "$work/fetch-kernel"
	TMPDIR=$work quiet "$VZ_CACHE/log/vm-$suite.log" mmdebstrap --mode=root --variant=essential --format=directory \
		--include=systemd-sysv,udev,dbus,kmod,iproute2,nftables,procps,openssh-server,libseccomp2,mawk,e2fsprogs,lxcfs,dnsmasq-base \
		--include=libnet1,libnl-3-200,libprotobuf-c1,libuuid1,apparmor ${packages:+"--include=$packages"} \
		--aptopt='APT::Sandbox::User "root"' --dpkgopt=force-unsafe-io \
		--dpkgopt='path-exclude=/usr/share/locale/*' --dpkgopt='path-exclude=/usr/share/doc/*' \
		--customize-hook="$work/fetch-kernel" "$suite" "$work/root" "deb $mirror $suite main${packages:+ contrib}"
	rm -f "$work"/fetch-kernel "$work"/root/etc/{hostname,resolv.conf,apt/sources.list}
	touch "$work"/root/{etc,var}/.updated # or the first boot rebuilds caches that are up to date
	quiet "$VZ_CACHE/log/vm-units.log" chroot "$work/root" systemctl enable systemd-networkd
	quiet "$VZ_CACHE/log/vm-units.log" chroot "$work/root" systemctl mask getty.target timers.target systemd-logind.service e2scrub_reap.service lxcfs.service
}

# boot_field FILE OFFSET BYTES: a number in the header of a bzImage (Documentation/arch/x86/boot.rst).
boot_field() { od -An -j "$2" -N "$3" -t "u$3" "$1"; }

build_kernel() {
	local k=$work/kernel image version tree start size module
	dpkg-deb -x "$work"/linux-image-*.deb "$k"
	[[ -d $k/lib ]] || ln -s usr/lib "$k/lib"
	image=$(echo "$k"/boot/vmlinuz-*)
	version=${image##*/vmlinuz-}
	start=$((($(boot_field "$image" 0x1f1 1) + 1) * 512 + $(boot_field "$image" 0x248 4)))
	size=$(($(boot_field "$image" 0x24c 4) - 4)) # the uncompressed size is appended
	dd if="$image" iflag=skip_bytes,count_bytes bs=1M skip=$start count=$size status=none | zstd -dq >"$work/vmlinux" # also reads xz

	tree=$k/lib/modules/$version/kernel
	rm -rf "$tree"/{sound,arch/x86/kvm}
	find "$tree/drivers" -type f -regextype egrep ! -regex '.*/(virtio[^/]*|veth|tun|vxlan|dummy|macvlan|net_failover|loop|softdog|watchdog)\.ko.*' -delete
	find "$tree" -name '*.ko.xz' -exec xz -d {} +
	depmod -b "$k" "$version"

	mkdir -p "$k"/initrd/{dev,root}
	cp "$(command -v busybox)" "$k/initrd/busybox"
	{
		echo '#!/busybox sh'
		for module in $(modprobe -d "$k" -S "$version" -C /dev/null -a --show-depends virtio_pci virtio_blk virtio_net crc32c_generic ext4 |
			awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
			cp "$module" "$k/initrd"
			echo "/busybox insmod /${module##*/}"
		done
		echo '/busybox mount -t devtmpfs dev /dev && /busybox mount -t ext4 /dev/vda /root && exec /busybox switch_root /root /sbin/init'
	} >"$k/initrd/init"
	chmod +x "$k/initrd/init"
	(cd "$k/initrd" && find . | cpio --quiet -o -H newc) >"$work/initrd"
	mv "$k/lib/modules" "$work/modules"
	rm -rf "$k" "$work"/*.deb
}

[[ $EUID == 0 ]] || die 'building VM images needs root'
mkdir -p "$VZ_CACHE"/{vm,log}
exec 9>"$VZ_CACHE/vm/lock"
flock 9

declare -A suites=([debian-12]=bookworm [debian-13]=trixie [debian-13-zfs]=trixie)
declare -A extras=([debian-13-zfs]='zfsutils-linux,lxc,iptables,rsync,acl,attr')
stamp=$(recipe_hash "${BASH_SOURCE[0]}")
for release; do
	[[ -v suites[$release] ]] || die "unknown release $release: choose from ${!suites[*]}"
	out=$VZ_CACHE/vm/$release
	if [[ $(cat "$out/stamp" 2>/dev/null) == "$stamp" ]]; then
		say "$release host" "$out: already there"
		continue
	fi
	work=$out.new
	rm -rf --one-file-system "$work"
	mkdir "$work"
	build_root "${suites[$release]}" "${extras[$release]-}"
	build_kernel
	echo "$stamp" >"$work/stamp"
	rm -rf --one-file-system "$out"
	mv "$work" "$out"
	say "$release host" "built $out with Linux $(ls "$out/modules")"
done

#!/bin/bash
# Writes e2e/census/entries.txt from Debian's headers of each kernel, and from what the kernel tells when it runs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh

# Each kernel, and the suite that has it.
kernels='6.1=bookworm 6.12=trixie 7.3=experimental'
dir=$VZ_CACHE/census

# unpack KERNEL SUITE: the headers, into $dir/KERNEL.
unpack() {
	local work uri keyring apt
	apt_lists
	uri=$(debian_mirror) || die 'no Debian archive among this host'\''s apt sources'
	keyring=$(debian_keyring) || die 'debian-archive-keyring is not installed: the packages could not be verified'
	work=$dir/$1.new
	rm -rf "$work"
	mkdir -p "$work/lists/partial"
	echo "deb [signed-by=$keyring] $uri $2 main" >"$work/sources.list"
	: >"$work/status"
	apt=(apt-get -q -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$work/lists"
		-o "Dir::State::status=$work/status" -o "Dir::Cache=$work" -o Acquire::Languages=none -o APT::Sandbox::User=root)
	quiet "$VZ_CACHE/log/census.log" "${apt[@]}" update
	(cd "$work" && quiet "$VZ_CACHE/log/census.log" "${apt[@]}" download "linux-libc-dev/$2")
	compgen -G "$work/linux-libc-dev_$1[.~]*.deb" >/dev/null || die "$2 no longer has Linux $1: change the kernels in $0"
	dpkg-deb -x "$work"/linux-libc-dev_*.deb "$work/root"
	mv "$work/root" "$dir/$1"
	rm -rf "$work"
}

# ask_image DIR: boots the kernel of a VM image with each module that has sysctls.
ask_image() {
	local work=$dir/initrd modules module
	modules=$(echo "$1"/modules/*)
	rm -rf "$work"
	mkdir -p "$work"/{bin,dev,etc,proc,lib/modules} "$work.root/lib"
	ln -sfn "$1/modules" "$work.root/lib/modules"
	cp "$(command -v busybox)" e2e/census/ask.sh "$work/bin"
	echo 'nobody:x:65534:65534::/:/bin/sh' >"$work/etc/passwd"
	{
		echo '#!/bin/busybox sh'
		echo '/bin/busybox --install -s /bin; mount -t proc proc /proc; mount -t devtmpfs dev /dev'
		for module in $(grep -rl register_net_sysctl "$modules/kernel/net" | sed 's,.*/,,; s,\.ko,,' |
			xargs modprobe -d "$work.root" -S "${modules##*/}" -C /dev/null -a --show-depends | awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
			cp "$module" "$work/lib/modules"
			echo "insmod /lib/modules/${module##*/}"
		done
		echo "su nobody -c 'unshare -Urniupf sh /bin/ask.sh' >/dev/ttyS1; reboot -f"
	} >"$work/init"
	chmod +x "$work/init"
	(cd "$work" && find . | cpio --quiet -o -H newc) >"$work.cpio"
	quiet "$VZ_CACHE/log/census.log" timeout 600 qemu-system-x86_64 -accel tcg -m 512 -nodefaults -display none -no-reboot -serial stdio -serial "file:$work.out" \
		-kernel "$1/vmlinux" -initrd "$work.cpio" -append 'console=ttyS0 quiet panic=-1 mitigations=off cryptomgr.notests' </dev/null
	tr -d '\r' <"$work.out"
	sed -nE 's,^alias (ip6?t|arpt)_(\w+) .*,firewall xtables/\2,p' "$modules/modules.alias"
	find "$modules" -name '*.ko' -printf '%f\n' | sed -nE 's,^(ip6?t|arpt)_(\w+)\.ko,firewall xtables/\2,p; s,^ebt_(\w+)\.ko,firewall ebtables/\1,p' | grep -v /NPT
	rm -rf "$work"{,.cpio,.out,.root}
}

# ask KERNEL: what the headers do not say, from a VM image or the running kernel.
ask() {
	local image
	for image in "$VZ_CACHE"/vm/debian-*; do
		if compgen -G "$image/modules/$1.*" >/dev/null; then
			ask_image "$image"
			return
		fi
	done
	[[ $(uname -r) == "$1".* ]] || die "neither this host nor a VM image has Linux $1"
	setpriv --reuid 65534 --regid 65534 --clear-groups unshare -Urniupf sh <e2e/census/ask.sh
	sed 's,^,firewall xtables/,' /proc/net/*_tables_{matches,targets}
}

roots=()
for kernel in $kernels; do
	root=$dir/${kernel%=*}
	[[ -d $root ]] || unpack "${kernel%=*}" "${kernel#*=}"
	ask "${kernel%=*}" >"$root/asked.txt"
	grep -q '^sysctl net/' "$root/asked.txt" || die "Linux ${kernel%=*} has told nothing: see $VZ_CACHE/log/census.log"
	roots+=("$root")
done
go run ./e2e/census/internal/generate -o e2e/census/entries.txt "${roots[@]}"

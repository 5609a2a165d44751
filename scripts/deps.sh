#!/bin/bash
# deps.sh NEED...: installs and builds what is named, and nothing else. What is there already takes no time. A need is a row of the table below,
# bin/PROGRAM (see build.sh), or release-COMMIT.
#
#   VZ_CACHE         templates, packages and logs         (/var/cache/vzcluster)
#   VZ_CRIU_PREFIX   where our build of CRIU goes         (/opt/vz/criu)
#   VZ_CRIU_SOURCE   a file or URL of its source archive  (the Debian mirror of this host)
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh

compiler='gcc libc6-dev pkg-config libseccomp-dev git make'
protoc='protobuf-compiler libprotobuf-dev'
criu="$compiler $protoc patch xz-utils libprotobuf-c-dev protobuf-c-compiler libnl-3-dev libnet1-dev libcap-dev uuid-dev"
bootstrap='mmdebstrap debian-archive-keyring'
qemu='qemu-system-x86 openssh-client e2fsprogs cpio zstd kmod busybox-static'
archives='lzop squashfs-tools-ng libarchive-tools zstd acl attr'

# Each need has Debian packages, and a script of this folder. PROGRAM=PACKAGE is for what often comes from elsewhere.
# The scripts run side by side.
table="
compiler                   | $compiler |
page                       | |
protoc                     | $protoc |
checks                     | $compiler $protoc shellcheck jq=jq | promtool.sh
runtime                    | iproute2 nftables rsync procps util-linux tar xz-utils ca-certificates kmod e2fsprogs lxcfs dnsmasq-base catatonit |
criu                       | $criu | criu.sh
criu-stock                 | $criu | criu.sh stock
test-tools                 | $bootstrap $archives iptables ipset ethtool btrfs-progs xfsprogs busybox-static redis-tools openssh-client dropbear-bin runc libsqlite3-dev kmod curl=curl jq=jq | bridge-filter.sh
browser                    | chromium=chromium fonts-dejavu-core |
ansible                    | ansible-core |
tofu                       | | tofu.sh
restic                     | $bootstrap restic | restic.sh
lxc                        | liblxc1 liblxc-common | lxc.sh
incus                      | $bootstrap | incus.sh
image-servers              | $bootstrap | image-servers.sh
podman                     | podman=podman |
ganeti                     | ganeti-htools |
busybox                    | busybox-static | template-busybox.sh
debian-redis               | $bootstrap | template-debian.sh
debian-postgres            | $bootstrap | template-postgres.sh
debian-samba               | $bootstrap | template-samba.sh
debian-12-systemd          | $bootstrap | template-systemd.sh debian-12-systemd
debian-13-systemd          | $bootstrap | template-systemd.sh debian-13-systemd
debian-12-systemd-postgres | $bootstrap | template-systemd.sh debian-12-systemd-postgres
debian-12-systemd-nesting  | $bootstrap | template-systemd.sh debian-12-systemd-nesting
debian-13-outside          | $bootstrap $compiler bzip2 | template-outside.sh
vm-debian-12               | $bootstrap $qemu | vm-images.sh debian-12
vm-debian-13               | $bootstrap $qemu | vm-images.sh debian-13
vm-zfs                     | $bootstrap $qemu | vm-zfs.sh
storage-servers            | $bootstrap | storage-servers.sh
"

# Debian 12 has no Go that is new enough. Nor has it such a Node.js, which npm_packages checks.
check_go() {
	local want have
	want=$(sed -n 's/^go \([0-9]*\.[0-9]*\).*/\1/p' go.mod)
	command -v go >/dev/null || die "no go in PATH: install Go $want or newer"
	have=$(go env GOVERSION)
	printf '%s\n' "$want" "${have#go}" | sort -CV || die "go is $have, needs $want or newer"
}

# add_packages WORD...
add_packages() {
	local word
	for word; do
		[[ $word == *=* ]] && command -v "${word%=*}" >/dev/null || packages+=("${word#*=}")
	done
}

# install_missing: without root or apt, it names what is missing and lets the build try.
install_missing() {
	local todo
	((${#packages[@]})) || return 0
	command -v apt-get >/dev/null || {
		warn packages "this is no Debian, so they are left to you: $(printf '%s\n' "${packages[@]}" | sort -u | xargs)"
		return
	}
	mapfile -t todo < <(missing "${packages[@]}" | sort -u)
	((${#todo[@]})) || return 0
	if [[ $EUID != 0 ]]; then
		warn packages "only root can install ${todo[*]}"
		return
	fi
	apt_install "${todo[@]}"
	say packages "installed ${todo[*]}"
}

# programs: the page comes first, since vzmaster embeds it.
programs() {
	[[ -z $page ]] || scripts/web.sh build
	((${#programs[@]} == 0)) || scripts/build.sh "${programs[@]}"
	local commit dir
	for commit in "${releases[@]}"; do
		dir=$(scripts/release.sh "$commit")
		say "release $commit" "$dir"
	done
}

packages=() steps=() programs=() releases=() page=
# shellcheck disable=SC2086 # lists of words
for need; do
	case $need in
	bin/*) programs+=("${need#bin/}") && add_packages $compiler && continue ;;
	release-*) releases+=("${need#release-}") && add_packages $compiler && continue ;;
	page) page=yes ;;
	esac
	row=$(awk -v need="$need" '$1 == need' <<<"$table")
	[[ -n $row ]] || die "unknown need '$need': scripts/deps.sh lists them"
	IFS='|' read -r _ words step <<<"$row"
	add_packages $words
	[[ -z $step ]] || steps+=("${step# }")
done

check_go
if [[ $EUID != 0 && ${#steps[@]} -gt 0 ]]; then
	[[ $* == checks ]] || die "only root can set up $*"
	steps=()
fi
install_missing

pids=()
for step in "${steps[@]}"; do
	lock=${step%% *}
	case $lock in
	template-systemd.sh) lock=${step##* } ;;
	template-*) lock=template ;; # they share downloads
	esac
	# shellcheck disable=SC2086 # a script and its argument
	locked "$lock" scripts/$step &
	pids+=($!)
done
programs &
pids+=($!)
failed=0
for pid in "${pids[@]}"; do
	wait "$pid" || failed=1
done
exit $failed

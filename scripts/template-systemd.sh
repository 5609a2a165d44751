#!/bin/bash
# template-systemd.sh NAME: makes NAME.tar. debian-12-systemd and debian-13-systemd are Debian as mmdebstrap leaves it, with systemd, dbus, cron, sshd and Redis.
# debian-12-systemd-postgres has PostgreSQL in place of Redis, and debian-12-systemd-nesting has Docker, podman, OpenVPN and sshfs.
# No unit is edited or masked. Only the database is configured, so that a client on another host may connect.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"
# shellcheck source=template.sh
. "$here/template.sh"

build() {
	local root=$1 uri
	apt_lists
	uri=$(debian_mirror) || die 'no Debian archive among this host'\''s apt sources'
	TMPDIR=$work quiet "$VZ_CACHE/log/template-$name.log" \
		mmdebstrap --mode=root --variant=minbase --format=directory --aptopt='APT::Sandbox::User "root"' \
		--include=systemd,systemd-sysv,libpam-systemd,dbus,cron,openssh-server,"$packages",iproute2,procps \
		--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
		--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
		"$suite" "$root" "deb $uri $suite main"
	rm -f "$root/etc/apt/sources.list"
	"configure_${packages%%[-.,]*}" "$root"
}

configure_redis() {
	cat >>"$1/etc/redis/redis.conf" <<-'CONF'

		# Set for the vzcluster test template.
		bind 0.0.0.0
		protected-mode no
		save ""
		enable-debug-command yes
	CONF
}

configure_postgresql() {
	local conf
	conf=$(compgen -G "$1/etc/postgresql/*/main") || die 'the template has no database'
	printf '%s\n' '' '# Set for the vzcluster test template.' "listen_addresses = '*'" 'jit = off' >>"$conf/postgresql.conf"
	echo 'host all all samenet trust' >>"$conf/pg_hba.conf"
	rm -rf "$1"/usr/lib/*/lib{LLVM,z3}* "$1"/usr/lib/postgresql/*/lib/{bitcode,llvmjit*} # only for jit
}

# The tests have no registry, so the template brings an image to import.
configure_docker() {
	mkdir -p "$work"/image/{bin,tmp}
	cp "$1/bin/busybox" "$work/image/bin/busybox"
	chroot "$work/image" /bin/busybox --install -s /bin
	tar --create --file="$1/root/busybox.tar" --directory="$work/image" .
}

name=${1-}
case $name in
debian-12-systemd) suite=bookworm packages=redis-server ;;
debian-13-systemd) suite=trixie packages=redis-server ;;
debian-12-systemd-postgres) suite=bookworm packages=postgresql ;;
debian-12-systemd-nesting) suite=bookworm packages=docker.io,podman,openvpn,sshfs,fuse3,busybox-static ;;
*) die "there is no template '$name'" ;;
esac
template "$name" "${BASH_SOURCE[0]}" "$here/template.sh"

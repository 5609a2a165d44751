#!/bin/bash
# Makes debian-12-systemd.tar and debian-13-systemd.tar: Debian as mmdebstrap leaves it, with systemd, dbus, cron, sshd and Redis.
# No unit is edited or masked. Only Redis is configured, so that a client on another host may connect.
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
	TMPDIR=$work quiet "$VZ_CACHE/log/template-$suite.log" \
		mmdebstrap --mode=root --variant=minbase --format=directory --aptopt='APT::Sandbox::User "root"' \
		--include=systemd,systemd-sysv,libpam-systemd,dbus,cron,openssh-server,redis-server,iproute2,procps \
		--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
		--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
		"$suite" "$root" "deb $uri $suite main"
	rm -f "$root/etc/apt/sources.list"
	cat >>"$root/etc/redis/redis.conf" <<-'CONF'

		# Set for the vzcluster test template.
		bind 0.0.0.0
		protected-mode no
		save ""
		enable-debug-command yes
	CONF
}

for release in 12:bookworm 13:trixie; do
	suite=${release#*:}
	(template "debian-${release%:*}-systemd" "${BASH_SOURCE[0]}" "$here/template.sh")
done

#!/bin/bash
# Makes debian-samba.tar for e2e/vm: a Debian whose init starts smbd, with smbclient and a share that guests may write to.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"
# shellcheck source=template.sh
. "$here/template.sh"
# shellcheck source=debian.sh
. "$here/debian.sh"

build() {
	local root=$1
	debian "$root" samba,smbclient smbd
	rm -rf "$root"/usr/lib/python3* # only samba-tool needs it
	install -d -m 0777 "$root/srv/share"
	cat >>"$root/etc/samba/smb.conf" <<-'CONF'

		# Set for the vzcluster test template.
		[share]
		path = /srv/share
		guest ok = yes
		read only = no
	CONF
}

template debian-samba "${BASH_SOURCE[0]}" "$here/template.sh" "$here/debian.sh"

#!/bin/bash
# Makes debian-samba.tar for e2e/vm: a Debian whose init starts smbd, with smbclient and a share that guests may write to.
# It also has Dovecot, with the user reader.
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
	debian "$root" samba,smbclient,dovecot-imapd smbd
	rm -rf "$root"/usr/lib/python3* # only samba-tool needs it
	install -d -m 0777 "$root/srv/share"
	cat >>"$root/etc/samba/smb.conf" <<-'CONF'

		# Set for the vzcluster test template.
		[share]
		path = /srv/share
		guest ok = yes
		read only = no
	CONF
	chroot "$root" useradd --create-home reader
	cat >"$root/etc/dovecot/dovecot.conf" <<-'CONF'
		protocols = imap
		listen = *
		ssl = no
		disable_plaintext_auth = no
		log_path = /var/log/dovecot.log
		mail_location = maildir:~/Maildir
		passdb {
		  driver = static
		  args = password=secret
		}
		userdb {
		  driver = passwd
		}
	CONF
}

template debian-samba "${BASH_SOURCE[0]}" "$here/template.sh" "$here/debian.sh"

#!/bin/sh
# A systemd generator, written by vznode at each start. A "disconnected" private /tmp is a directory of a tmpfs whose root is mounted
# nowhere, which CRIU cannot dump. Such services get the usual private /tmp instead.
grep -rlsE '^[[:space:]]*(DynamicUser *= *(yes|true|on|1)|PrivateTmp *= *disconnected)' \
	/etc/systemd/system /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system |
	while read -r file; do
		unit=${file%.d/*}
		case $unit in *.service)
			mkdir -p "$1/${unit##*/}.d"
			printf '[Service]\nPrivateTmp=yes\n' >"$1/${unit##*/}.d/zz-vzcluster-tmp.conf"
			;;
		esac
	done

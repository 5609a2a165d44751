#!/bin/sh
# Prints the sysctls that a guest can write. It runs as the root of new user, network, IPC, UTS and PID namespaces, and needs only BusyBox.
cd /proc/sys || exit
find . -type f | while read -r file; do
	if true 2>/dev/null >>"$file"; then
		echo "sysctl ${file#./}"
	fi
done | sed -E 's#/(conf|neigh)/[^/]+/#/\1/DEVICE/#; s#/nf_log/[0-9]+#/nf_log/FAMILY#' | sort -u

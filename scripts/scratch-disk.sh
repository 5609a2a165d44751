#!/bin/bash
# scratch-disk.sh COMMAND...: runs COMMAND with an ext4 file system of its own on /var/tmp, in a private mount namespace (root).
#
# The tests copy, sync and delete thousands of roots. On a virtual disk with slow flushes and discards that stalls every lab at once.
# This file system sends neither, and its writes reach the disk through the page cache. Tests of power loss bring their own disks.
set -euo pipefail
# shellcheck source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

if [[ $1 != --inside ]]; then
	for dir in "$PWD" "$VZ_CACHE" "$(go env GOCACHE)" "$(go env GOMODCACHE)"; do
		if [[ $(realpath -m "$dir") == /var/tmp/* ]]; then
			warn scratch-disk "it would hide $dir, so the tests use /var/tmp as it is"
			exec "$@"
		fi
	done
	exec unshare --mount --propagation slave "$0" --inside "$@"
fi
shift

# CRIU cannot dump a process that has inherited a file of the outer namespace. 255 is this script.
exec </dev/null
for fd in /proc/"$$"/fd/*; do
	fd=${fd##*/}
	((fd <= 2 || fd == 255)) || exec {fd}<&-
done

image=$(mktemp /var/tmp/vzscratch.XXXXXX)
exec {outside}</var/tmp
truncate -s 40G "$image" # sparse
mkfs.ext4 -q -m 0 -E nodiscard,assume_storage_prezeroed=1 "$image"
mount -o loop,noatime,nobarrier,nodiscard "$image" /var/tmp
rm "/proc/self/fd/$outside/${image##*/}" # its space is freed with the namespace
chmod 1777 /var/tmp

trap : INT TERM # they end the command, and this script still cleans up
rc=0
TMPDIR=/var/tmp "$@" {outside}<&- || rc=$?
if ((rc != 0)); then
	# Keep the logs where docs/testing.md says they are.
	(cd /var/tmp && find vzlab vzvm -maxdepth 3 -name '*.log' -exec cp --parents -t "/proc/self/fd/$outside/" {} +) 2>/dev/null || true
	# A test that was ended has left its lab, whose cgroups and frozen processes would outlast this file system.
	for state in /var/tmp/vzlab/*/state.json; do
		[[ ! -e $state ]] || "$(dirname "$0")/../bin/vzlab" down --name "$(basename "${state%/*}")" >&2 || true
	done
fi
exit "$rc"

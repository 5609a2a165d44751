#!/bin/bash
# alone.sh PROCESSES RUNS DIR: what CRIU takes for itself on this host. It dumps and restores a process that
# sleeps, with so many others that do, without a container, a network or a second host, and leaves the statistics of each run in DIR/NUMBER.
set -euo pipefail
if [[ -z ${ALONE:-} ]]; then
	ALONE=1 exec unshare --mount --pid --fork --mount-proc "$0" "$@" # with pids of its own, and a reaper
fi
more=$1 runs=$2 out=$3
images=$(mktemp -d /run/alone.XXXXXX) # a tmpfs, as everywhere else
trap 'rm -rf "$images"' EXIT
export PATH=/opt/vz/criu/bin:$PATH
export LD_BIND_NOW=1 # as the agent starts it
criu check >/dev/null 2>&1 || true # it remembers what the kernel can do

for run in $(seq "$runs"); do
	setsid bash -c "for i in \$(seq $more); do sleep 1000000 & done; exec sleep 1000000" </dev/null >/dev/null 2>&1 &
	root=$!
	until [[ $(<"/proc/$root/comm") == sleep ]]; do sleep 0.05; done # it has started all others
	sleep 0.5
	mkdir -p "$images/$run" "$out/$run"
	criu dump --tree "$root" --images-dir "$images/$run" --log-file dump.log -v1 || { cat "$images/$run/dump.log" >&2; exit 1; }
	{ wait "$root"; } 2>/dev/null || true
	sleep 0.2 # until the others are reaped, too: their pids must be free
	criu restore --restore-detached --images-dir "$images/$run" --log-file restore.log -v1 || { cat "$images/$run/restore.log" >&2; exit 1; }
	cp "$images/$run"/stats-* "$out/$run"
	kill -9 -- "-$root"
	sleep 0.2
done

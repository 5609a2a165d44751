#!/bin/bash
# The way by podman: `container checkpoint --export`, the archive over the link, `container restore --import`. Used as classic.sh, of which it takes the
# rest; the image is imported at the target before, from CLASSIC_TEMPLATE. What changed in the root file system is in the archive.
set -euo pipefail
# shellcheck source=classic.sh
. "$(dirname "${BASH_SOURCE[0]}")/classic.sh"

IMAGE=localhost/redis-bench

# Its storage is apart from what goes with a container, and ends with the host: podman cleans up in the background, and mounts it again for that.
podman() {
	command podman --root "$BASE/podman-storage" --runroot "$RUN/podman-run" --tmpdir "$RUN/podman-tmp" --events-backend none --cgroup-manager cgroupfs --runtime "$RUNC" "$@"
}

prepare_container() { podman image exists "$IMAGE" || podman import -q "$CLASSIC_TEMPLATE" "$IMAGE" >&2; }

start_container() {
	prepare_container
	podman run -d --name "$name" --network "ns:/run/netns/$netns" --cgroup-parent "$CGROUP" --ulimit nofile=10000:10000 --ulimit nproc=10000:10000 "$IMAGE" \
		sh -c "sed -i '$REDIS_AS_ROOT' /etc/init.d/redis-server; exec /sbin/init" >&2
}

copy_running() { :; }
copy_again() { :; }

checkpoint_container() { podman container checkpoint --export "$images/checkpoint.tar" --compress none --tcp-established --file-locks "$name" >&2; }

restore_container() { podman container restore --import "$images/checkpoint.tar" --tcp-established --file-locks >&2; }

exec_container() {
	shift
	podman exec "$name" "$@" </dev/null
}

remove_container() { podman rm -f -t 0 "$name" >/dev/null 2>&1 || true; }

"$@"

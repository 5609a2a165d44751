package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// lxcScript unpacks and starts containers with LXC, two at a time, and prints the nanoseconds that it took. They get a user namespace and a
// memory limit as ours do, and their files are synced at the end. $0 is the directory of lxc-start, $1 the template, $2 the number.
const lxcScript = `export PATH=$0:$PATH
mkdir /vz/lxc
trap 'ls /vz/lxc | xargs -P 4 -I @ lxc-stop -k -P /vz/lxc -n @; rm -r /vz/lxc /vz/shifted*' EXIT
mkdir /vz/shifted && tar xf "$1" -C /vz/shifted && tar cf /vz/shifted.tar --owner=900000 --group=900000 -C /vz/shifted .
limit=lxc.cgroup2.memory.max
[ ! -d /sys/fs/cgroup/memory ] || limit=lxc.cgroup.memory.limit_in_bytes
begin=$(date +%s%N)
seq "$2" | xargs -P 2 -I @ sh -ec 'd=/vz/lxc/c@; mkdir -p $d/rootfs; tar xf /vz/shifted.tar --numeric-owner -C $d/rootfs
printf "%s\n" "lxc.rootfs.path=$d/rootfs" "lxc.idmap=u 0 900000 65536" "lxc.idmap=g 0 900000 65536" lxc.net.0.type=empty \
	"lxc.mount.auto=proc sys" lxc.cgroup.relative=1 lxc.apparmor.profile=unchanged "$0=16M" >$d/config
lxc-start -d -P /vz/lxc -n c@ -o $d/log || { cat $d/log >&2; exit 255; }' $limit
sync -f /vz/lxc
echo $(($(date +%s%N) - begin))`

func (b bench) lxc(ctx context.Context, count int) (took time.Duration, err error) {
	programs := harness.Cache("lxc/usr/bin")
	out, err := b.Lab.Exec(ctx, "n2", "sh", "-ec", lxcScript, programs, b.template, strconv.Itoa(count))
	if err == nil {
		_, err = fmt.Sscan(string(out), &took)
	}
	return took, err
}

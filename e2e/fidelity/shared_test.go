package fidelity

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

const tmpfsTools = `fill() { head -c $2 /dev/urandom >"$1"; }; tmpfs() { mkdir -p /t/$1; mount -t tmpfs -o $2 "a $1" /t/$1; cd /t/$1; }
describe() {
	grep ' /t/' /proc/mounts | sort; stat -f -c '%n %b %c' /t/*/
	find /t/*/ /dev/shm -exec stat -c '%n %a %u:%g %s %b %h %y' {} + | sort; find /t /dev/shm -type f -exec md5sum {} + | sort
}
`

// Large files and segments are in place before the freeze, in mounts that are the container's own and as they were.
func TestSharedMemoryIsPrefilled(t *testing.T) {
	for name, args := range map[string][]string{"unprivileged": nil, "privileged": {"--privileged"}} {
		t.Run(name, func(t *testing.T) {
			g := newGuest(t, args...)
			g.start("large_segments")
			script := `fill /dev/shm/big 3000001; ln /dev/shm/big /dev/shm/same
				tmpfs plain rw; mkdir d; fill 'd/a b' 3000001; truncate -s 9000000 'd/a b'; chown 7:8 'd/a b'; chmod 6750 'd/a b'; chmod 0 d
				fill bound 2000000; : >/t/file; mount --bind bound /t/file; fill one 100000; ln one two
				tmpfs full size=4m,nr_inodes=2,mode=710,uid=7,gid=8,noatime,nosuid,noexec; fill all 4194304
				tmpfs boundless size=0,nr_inodes=0,strictatime; fill big 2000000
				tmpfs sealed size=8m; fill big 2000000; mount -o remount,ro none /t/sealed
				describe; df /t/*/`
			before := g.sh(tmpfsTools + script)
			g.abort()
			for range 2 {
				var m cluster.Migration
				if err := c.JSON(t.Context(), &m, "migrate", g.name, "--to", g.destination); err != nil {
					t.Fatal(err)
				}
				g.node, g.destination = g.destination, g.node
				log, err := os.ReadFile(c.Lab.LogPath(g.node, lab.RoleNode))
				if late := regexp.MustCompile(`shared memory is \w+ under the freeze.*migration=` + m.ID + ` .*`).Find(log); err != nil || late != nil {
					t.Errorf("%s %v", late, err)
				}
				if after := g.sh(tmpfsTools + "describe; df /t/*/"); after != before {
					t.Errorf("it has\n%swant\n%s", after, before)
				}
			}
			g.sh(`awk '$1 == "Shmem:" { print; exit $2 < 48000 }' /proc/meminfo`) // it is charged to the container
			g.sh("mount -o remount,rw,size=9m none /t/sealed; echo more >>/t/sealed/big; umount /t/full; mkdir /t/q; mount -t mqueue none /t/q")
			g.finish("large_segments")
		})
	}
}

// Files in a read-only tmpfs arrive also where that cannot be made beforehand.
func TestReadOnlyTmpfs(t *testing.T) {
	g := newGuest(t)
	before := g.sh(tmpfsTools + "tmpfs sealed sync; fill big 2000000; mount -o remount,ro none /t/sealed; describe")
	g.migrate()
	if after := g.sh(tmpfsTools + "describe"); after != before {
		t.Errorf("it has\n%swant\n%s", after, before)
	}
}

// What the target has made beforehand gives way to whatever the container does between the last round and the freeze.
func TestSharedMemoryChangesLate(t *testing.T) {
	g := newGuest(t)
	g.sh(tmpfsTools + `: >/hold; : >/changing-segments; : >/changing-files
		for m in resized flags; do tmpfs $m size=3m; fill big 2000000; done
		tmpfs kept size=32m
		for d in /t/kept /dev/shm; do for f in renamed deleted linked cut grown written; do fill $d/$f 2000000; done; done`)
	g.must("exec", g.name, "--", "sh", "-c", `setsid sh -ec "$0" </dev/null >/late.log 2>&1 &`, tmpfsTools+`while [ -e /hold ]; do sleep 0.02; done
		mount -o remount,size=5m none /t/resized; mount -o remount,noexec,sync none /t/flags
		for d in /t/kept /dev/shm; do
			cd $d; mv renamed other; rm deleted; fill new 5000000; ln linked twice; truncate -s 70001 cut; truncate -s 900000 cut
			cat other >>grown; echo late | dd of=written bs=1 seek=5000 conv=notrunc
		done
		describe >/before; rm /changing-files`)
	g.start("late_segments")
	trap := g.trap(g.node, failpoint.SourceFreeze.Before(), failpoint.Hold)
	var begun struct{ ID string }
	if err := c.JSON(t.Context(), &begun, "migrate", g.name, "--to", g.destination, "--detach"); err != nil {
		t.Fatal(err)
	}
	err := errors.Join(trap.Wait(t.Context()), harness.Poll(t.Context(), "the changes", 30*time.Second, func() error {
		out, err := c.Lab.Exec(t.Context(), g.node, "sh", "-c", "rm -f /vz/private/*/hold; cat /vz/private/*/late.log; ls /vz/private/*/")
		if strings.Contains(string(out), "changing-") {
			return fmt.Errorf("%s", out)
		}
		return err
	}), trap.Release())
	if err != nil {
		t.Fatal(err)
	}
	g.must("job", "wait", "migration/"+begun.ID)
	if before, after := g.sh("cat /before"), g.sh(tmpfsTools+"describe"); after != before {
		t.Errorf("it has\n%swant\n%s", after, before)
	}
	g.finish("late_segments")
}

func TestSegmentWithNumberOfMemfd(t *testing.T) {
	g := newGuest(t)
	g.start("segment_with_number_of_memfd")
	g.refused("same number as System V segment")
	g.finish("segment_with_number_of_memfd")
}

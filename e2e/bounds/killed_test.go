package bounds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/multiply"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// eachSocket lends visit the sockets of the guest, with the option that CRIU changes for their kind.
func eachSocket(t *testing.T, ct cluster.Container, visit func(name string, fd, option int)) {
	pids, err := c.Processes("n1", ct.CTID)
	harness.Check(t, err)
	for _, text := range pids {
		pid, _ := strconv.Atoi(text)
		links, _ := filepath.Glob("/proc/" + text + "/fd/*")
		for _, link := range links {
			name, _ := os.Readlink(link) // it was closed
			if !strings.HasPrefix(name, "socket:") {
				continue
			}
			pidfd, err := unix.PidfdOpen(pid, 0)
			harness.Check(t, err)
			number, _ := strconv.Atoi(filepath.Base(link))
			fd, err := unix.PidfdGetfd(pidfd, number, 0)
			harness.Check(t, err)
			if family, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN); family == unix.AF_UNIX {
				visit(name, fd, unix.SO_PEEK_OFF)
			} else {
				visit(name, fd, unix.SO_REUSEADDR)
			}
			harness.Check(t, errors.Join(unix.Close(fd), unix.Close(pidfd)))
		}
	}
}

// suspendUntil begins a suspension in which the opening of a file hangs.
func suspendUntil(t *testing.T, ctx context.Context, ct cluster.Container, file string) (stuck, <-chan harness.Result) {
	reached := holdBeforeFreeze(t, ctx)
	result := begin(ctx, "suspend", "guest")
	goOn := reached()
	s := stickFile(t, ct, file)
	goOn()
	s.await(t, ctx)
	return s, result
}

// CRIU packs a tmpfs after it has dumped all processes, and is killed there.
func TestKilledCRIULeavesNothingChanged(t *testing.T) {
	ctx, ct := guest(t)
	harness.Check(t, errors.Join(multiply.Make(ctx, c, "guest", "tcp_sockets", 20), multiply.Make(ctx, c, "guest", "unix_sockets", 10)))
	c.Run(t, ctx, "exec", "guest", "--", "sh", "-ec", `mkdir /t /d /d/gone; mount -t tmpfs t /t; echo >/t/file
		echo >/d/kept; ln /d/kept /d/lost; ln /d/kept /d/gone/lost; echo >/d/link_remap.1
		setsid sleep 1000 </d/lost 3</d/gone/lost >/dev/null 2>&1 &
		until [ -e /proc/$!/fd/3 ]; do usleep 1000; done; rm -r /d/lost /d/gone`)
	n := 0
	eachSocket(t, ct, func(_ string, fd, option int) {
		if n++; n%3 > 0 {
			harness.Check(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 1))
		}
	})
	state := func() map[string]string {
		all := map[string]string{"files": c.Run(t, ctx, "exec", "guest", "--", "ls", "/d")}
		eachSocket(t, ct, func(name string, fd, option int) {
			value, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, option)
			repair, _ := unix.GetsockoptInt(fd, unix.SOL_TCP, unix.TCP_REPAIR)
			all[name] = fmt.Sprint(option, value, repair)
		})
		return all
	}
	before := state()
	s, result := suspendUntil(t, ctx, ct, "/t/file")
	eachSocket(t, ct, func(_ string, fd, option int) {
		if option == unix.SO_PEEK_OFF { // as while CRIU reads a queue, where nothing can make it wait
			harness.Check(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 7))
		}
	})
	c.Run(t, ctx, "cancel", "guest")
	<-result
	s.release()
	if after := state(); len(before) < 30 || !maps.Equal(before, after) {
		t.Errorf("before: %q\nafter: %q", before, after)
	}
	c.Run(t, ctx, "migrate", "guest", "--to", "n2")
}

// To read a tmpfs that has mounts below it, CRIU mounts it once more in the guest.
func TestCRIUIsNotKilledAmongTheGuestsMounts(t *testing.T) {
	ctx, ct := guest(t)
	c.Run(t, ctx, "exec", "guest", "--", "sh", "-ec", "mkdir /t; mount -t tmpfs t /t; mkdir /t/below; mount -t tmpfs t /t/below")
	pids, err := c.Processes("n1", ct.CTID)
	harness.Check(t, err)
	mounted := func() bool {
		mounts, err := os.ReadFile("/proc/" + pids[0] + "/mountinfo")
		harness.Check(t, err)
		return strings.Contains(string(mounts), "/cr-tmpfs.")
	}
	s, result := suspendUntil(t, ctx, ct, "/t/")
	stuck{waiting: mounted}.await(t, ctx)
	aborted := begin(ctx, "cancel", "guest")
	harness.Check(t, harness.Pause(ctx, 2*time.Second))
	s.release()
	<-aborted
	<-result
	if mounted() {
		t.Error("CRIU's mount is left")
	}
}

// traced lists the guest's processes on n2 that CRIU traces, with their numbers of seccomp filters.
func traced(ct cluster.Container) map[int]int {
	all := map[int]int{}
	pids, _ := c.Processes("n2", ct.CTID) // it has none yet
	for _, text := range pids {
		status, err := os.ReadFile("/proc/" + text + "/status")
		if _, rest, _ := strings.Cut(string(status), "Seccomp_filters:"); err == nil && !strings.Contains(string(status), "TracerPid:\t0\n") {
			var pid, filters int
			_, _ = fmt.Sscan(text+rest, &pid, &filters)
			all[pid] = filters
		}
	}
	return all
}

// A restored process is killed, as by the OOM killer, while it compiles its seccomp filters. CRIU and all others wait for it then.
func TestProcessThatDiesLateInTheRestoreLeavesNoneHeld(t *testing.T) {
	for _, standby := range []bool{false, true} {
		t.Run(fmt.Sprint("standby=", standby), func(t *testing.T) {
			ctx, ct := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", "filter_instructions", 500000))
			result := begin(ctx, "migrate", "guest", "--to", "n2", fmt.Sprint("--standby=", standby))
			for killed := false; !killed; time.Sleep(time.Millisecond) {
				if len(result) > 0 || ctx.Err() != nil {
					t.Fatal("no process was seen with a part of its filters")
				}
				for pid, filters := range traced(ct) {
					if !killed && filters > 1 && filters < 6 {
						killed = unix.Kill(pid, unix.SIGKILL) == nil
					}
				}
			}
			r := <-result
			noticed := r.Code != 0 && !strings.Contains(r.Stderr, "deadline")
			if standby { // it was a twin, and the move goes on without
				noticed = r.Code == 0 && strings.Contains(r.Stdout, "none: criu restore")
			}
			if !noticed {
				t.Errorf("the migration has not noticed: %+v", r)
			}
			harness.Await(t, ctx, "the guest runs", func() error { _, err := c.Must(ctx, "exec", "guest", "--", "true"); return err })
			if held := traced(ct); len(held) > 0 {
				t.Errorf("still traced: %v", held)
			}
		})
	}
}

// CRIU's last steps run in the guest's cgroups, where its limit and its threads would hold them up for minutes.
func TestCPULimitDoesNotHoldUpTheRestore(t *testing.T) {
	for kind, n := range map[string]int{"threads": 3500, "busy_threads": 600} {
		t.Run(kind, func(t *testing.T) {
			ctx, ct := guest(t)
			harness.Check(t, multiply.Make(ctx, c, "guest", kind, n))
			c.Run(t, ctx, "exec", "guest", "--", "sh", "-c", "touch /go; sleep 2")
			c.Run(t, ctx, "set", "guest", "--cpulimit", "2")
			result := begin(ctx, "migrate", "guest", "--to", "n2")
			for held := false; kind == "busy_threads" && len(result) == 0; time.Sleep(20 * time.Millisecond) {
				all, free := letGo(ct)
				if held = held || all > n && free == 0; held && free > 0 && unlimited(t, ct) {
					t.Errorf("%d threads run without the limit", free)
					break
				}
			}
			if r := <-result; r.Code != 0 {
				t.Errorf("%+v", r)
			}
			if all, free := letGo(ct); free != all {
				t.Errorf("%d of %d threads run", free, all)
			}
			c.Run(t, ctx, "set", "guest", "--cpulimit", "0")
		})
	}
}

// letGo counts the guest's threads on n2, and those that nothing traces.
func letGo(ct cluster.Container) (all, free int) {
	pids, _ := c.Processes("n2", ct.CTID) // it has none yet
	for _, pid := range pids {
		if name, _ := os.ReadFile("/proc/" + pid + "/comm"); string(name) == "criu\n" {
			continue
		}
		threads, _ := filepath.Glob("/proc/" + pid + "/task/*/status")
		for _, file := range threads {
			if status, err := os.ReadFile(file); err == nil {
				all, free = all+1, free+strings.Count(string(status), "TracerPid:\t0\n")
			}
		}
	}
	return all, free
}

// unlimited tells whether the guest has no CPU quota on n2.
func unlimited(t *testing.T, ct cluster.Container) bool {
	pids, err := c.Processes("n2", ct.CTID)
	harness.Check(t, err)
	for _, pid := range pids {
		own, err := cgroups.ParseCgroupFile("/proc/" + pid + "/cgroup")
		if err == nil && strings.HasSuffix(cmp.Or(own["cpu"], own[""]), "/"+ct.CTID) {
			v1, _ := os.ReadFile("/sys/fs/cgroup/cpu" + own["cpu"] + "/cpu.cfs_quota_us")
			v2, _ := os.ReadFile("/sys/fs/cgroup" + own[""] + "/cpu.max")
			return string(v1) == "-1\n" || strings.HasPrefix(string(v2), "max")
		}
	}
	t.Fatal("no process is in the guest's cgroup")
	return false
}

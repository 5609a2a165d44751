package bounds

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// stuck is a file whose next opening does not return, as on a disk or a server that hangs.
type stuck struct {
	waiting func() bool // somebody is in that call
	release func()
}

// stickFile does that for a file of the guest.
func stickFile(t *testing.T, ct cluster.Container, name string) stuck {
	t.Helper()
	pids, err := c.Processes("n1", ct.CTID)
	harness.Check(t, err)
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC, unix.O_RDONLY)
	harness.Check(t, err)
	release := sync.OnceFunc(func() { unix.Close(fd) })
	t.Cleanup(release)
	harness.Check(t, unix.FanotifyMark(fd, unix.FAN_MARK_ADD, unix.FAN_OPEN_PERM|unix.FAN_ONDIR, unix.AT_FDCWD, "/proc/"+pids[0]+"/root"+name))
	return stuck{func() bool {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0) // it is asked again
		return n > 0
	}, release}
}

// stickProc does it for a file in /proc of the guest's init, as n1 sees it: a FIFO covers it.
func stickProc(t *testing.T, ctx context.Context, ct cluster.Container, name string) stuck {
	t.Helper()
	pids, err := c.Processes("n1", ct.CTID)
	harness.Check(t, err)
	var file string
	for _, pid := range pids {
		status, _ := os.ReadFile("/proc/" + pid + "/status") // it has ended
		_, line, _ := strings.Cut(string(status), "NSpid:")
		var machine, node, inside int
		if _, _ = fmt.Sscan(line, &machine, &node, &inside); inside == 1 {
			file = fmt.Sprintf("/proc/%d/%s", node, name)
		}
	}
	onNode := func(script string) {
		if out, err := c.Lab.Exec(ctx, "n1", "sh", "-ec", script, "sh", file); err != nil {
			t.Errorf("%s: %v: %s", script, err, out)
		}
	}
	onNode(`mkfifo /run/stuck; mount --bind /run/stuck "$1"`)
	release := sync.OnceFunc(func() { onNode(`umount -l "$1" || test ! -e "$1"; : <>/run/stuck; rm /run/stuck`) })
	t.Cleanup(release)
	return stuck{func() bool { return atFIFOs(t) > 0 }, release}
}

// atFIFOs counts the threads of n1's agent, and its children, that wait in the opening of a FIFO.
func atFIFOs(t *testing.T) (n int) {
	pid, err := c.AgentPid("n1")
	harness.Check(t, err)
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	harness.Check(t, err)
	for _, thread := range threads {
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", pid, thread.Name())) // it has ended
		for _, id := range append(strings.Fields(string(children)), thread.Name()) {
			if where, _ := os.ReadFile("/proc/" + id + "/wchan"); string(where) == "wait_for_partner" || string(where) == "fifo_open" {
				n++
			}
		}
	}
	return n
}

func (s stuck) await(t *testing.T, ctx context.Context) {
	t.Helper()
	harness.Check(t, harness.Poll(ctx, "a call that does not return", time.Minute, func() error {
		if !s.waiting() {
			return errors.New("nobody has come")
		}
		return nil
	}))
}

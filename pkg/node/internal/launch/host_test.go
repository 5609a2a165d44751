package launch

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/opencontainers/cgroups"
	devices "github.com/opencontainers/cgroups/devices/config"
	"github.com/opencontainers/cgroups/manager"
	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
	"github.com/vzcluster/vzcluster/pkg/node/pidtest"
)

func TestMain(m *testing.M) {
	if os.Geteuid() != 0 {
		fmt.Println("containers need root: nothing is tested")
		return
	}
	pidtest.Run(m.Run)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not within a minute", what)
		}
	}
}

func newLauncher(t *testing.T) *Launcher {
	l := New(slog.New(slog.NewTextHandler(t.Output(), nil)))
	t.Cleanup(l.Retire)
	return l
}

// pid is that of the current launcher.
func (l *Launcher) pid() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current.child.Pid
}

func ofProcess(pid int, name string) string { return fmt.Sprintf("/proc/%d/%s", pid, name) }

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return strings.TrimSpace(string(b))
}

func link(t *testing.T, path string) string {
	t.Helper()
	to, err := os.Readlink(path)
	must(t, err)
	return to
}

// status returns a field of /proc/PID/status.
func status(t *testing.T, pid int, name string) string {
	t.Helper()
	_, rest, _ := strings.Cut(read(t, ofProcess(pid, "status")), "\n"+name+":\t")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

func parentOf(t *testing.T, pid int) int {
	t.Helper()
	parent, err := strconv.Atoi(status(t, pid, "PPid"))
	must(t, err)
	return parent
}

func awaitEnd(t *testing.T, pid int) {
	t.Helper()
	eventually(t, fmt.Sprint("the end of process ", pid), func() bool { return unix.Kill(pid, 0) != nil })
}

// signal returns when all threads of the process have stopped or ended.
func signal(t *testing.T, pid int, s unix.Signal) {
	if err := unix.Kill(pid, s); err != nil {
		t.Error(err)
	}
	var info unix.Siginfo
	for unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
}

// box is a container whose init is BusyBox's sleep.
type box struct {
	t      *testing.T
	req    Request
	parent monitor.Config
	init   int
	lc     *libcontainer.Container
}

func newBox(t *testing.T) *box {
	t.Helper()
	dir, name := t.TempDir(), "vztest-"+rand.Text()
	root := filepath.Join(dir, "root")
	must(t, os.Mkdir(root, 0o755))
	for _, file := range []string{"sleep", "console"} {
		must(t, os.WriteFile(filepath.Join(root, file), nil, 0o755))
	}
	null := &devices.Rule{Type: devices.CharDevice, Major: 1, Minor: 3, Permissions: "rw", Allow: true}
	cfg := &configs.Config{
		Rootfs: root, RootPropagation: unix.MS_PRIVATE | unix.MS_REC, NoNewKeyring: true, Capabilities: &configs.Capabilities{},
		Namespaces: configs.Namespaces{{Type: configs.NEWNS}, {Type: configs.NEWPID}, {Type: configs.NEWNET}, {Type: configs.NEWCGROUP}},
		Cgroups:    &cgroups.Cgroup{Path: "/" + name, Resources: &cgroups.Resources{Devices: []*devices.Rule{null}}},
		Mounts: []*configs.Mount{{Device: "proc", Source: "proc", Destination: "/proc"},
			{Device: "bind", Source: "/bin/busybox", Destination: "/sleep", Flags: unix.MS_BIND},
			{Device: "bind", Source: "/dev/null", Destination: "/dev/null", Flags: unix.MS_BIND},
			{Device: "bind", Source: filepath.Join(root, "console"), Destination: "/dev/console", Flags: unix.MS_BIND}},
	}
	m, err := manager.New(cfg.Cgroups)
	must(t, err)
	t.Cleanup(func() {
		eventually(t, "the removal of the cgroups", func() bool {
			pids, _ := m.GetAllPids()
			for _, pid := range pids {
				_ = unix.Kill(pid, unix.SIGKILL)
			}
			return m.Destroy() == nil
		})
	})
	return &box{t: t, req: Request{StateRoot: dir, CTID: name, Config: cfg, Args: []string{"/sleep", "1000"}, Env: []string{"HOME=/"}},
		parent: monitor.Config{StatusFile: filepath.Join(dir, "status"), Cgroups: slices.Collect(maps.Values(m.GetPaths()))}}
}

// create returns when init waits. halfway is called when the launcher has begun, and init does not exist yet.
func (b *box) create(l *Launcher, halfway func()) error {
	output, err := l.CreateInit(b.req, b.parent, halfway)
	if err != nil {
		return err
	}
	defer output.Close()
	if b.lc, err = libcontainer.Load(b.req.StateRoot, b.req.CTID); err != nil {
		return err
	}
	s, err := b.lc.State()
	if err != nil {
		return err
	}
	b.init = s.InitProcessPid
	return ConnectOutput(output, "")
}

func (b *box) run() *box {
	b.t.Helper()
	must(b.t, b.lc.Exec())
	eventually(b.t, "init runs", func() bool { return read(b.t, ofProcess(b.init, "cmdline")) == "/sleep\x001000\x00" })
	return b
}

func (b *box) start(l *Launcher) *box {
	b.t.Helper()
	must(b.t, b.create(l, func() {}))
	return b.run()
}

// endIsRecorded kills init.
func (b *box) endIsRecorded() {
	b.t.Helper()
	must(b.t, unix.Kill(b.init, unix.SIGKILL))
	if s, ok := monitor.Read(b.parent.StatusFile, time.Minute); !ok || s.String() != "was killed by SIGKILL" {
		b.t.Errorf("init %v; recorded: %v", s, ok)
	}
}

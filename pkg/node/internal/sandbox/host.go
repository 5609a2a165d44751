package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/pkg/node/guard"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgstat"
	"github.com/vzcluster/vzcluster/pkg/node/internal/console"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/launch"
	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/rlimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// ErrNotRunning says that an operation needs a running container.
var ErrNotRunning = errors.New("the container is not running")

// Host has the running containers of a host.
type Host struct {
	// Ending is called before a container's cgroups are removed, and its result when they are gone.
	Ending func(ctid string) (ended func())

	cfg       hostconfig.Config
	log       *slog.Logger
	copies    *copies.Store
	net       *hostnet.Links
	consoles  *console.Client
	cgroups   *cgroup.Tree
	names     guestnames.Writer
	lxcfs     *lxcfs.Daemon // nil: containers see the host's figures in /proc
	guard     *guard.Client
	launcher  *launch.Launcher
	watch     *Watcher
	resources []resource

	agentsFormat atomic.Int64
	pauses       sync.Map // by CTID: see Pausing
	probes       sync.Map // the CTIDs in which a health check runs

	mu       sync.Mutex
	sessions map[string]int // running Exec calls by CTID
}

// New makes the directories that running containers need. It starts nothing: see [Host.Run].
func New(cfg hostconfig.Config, copies *copies.Store, net *hostnet.Links, consoles *console.Client) (h *Host, err error) {
	h = &Host{cfg: cfg, log: cfg.Log, copies: copies, net: net, consoles: consoles, names: guestnames.Writer{Nameservers: cfg.Nameservers, Network: net.Network},
		launcher: launch.New(cfg.Log), watch: newWatcher(), sessions: map[string]int{}}
	h.resources = newResources(h)
	if err := rlimit.Lift(); err != nil {
		h.log.Info("containers get no higher resource limits than this agent has, and share some of them", "err", err)
	}
	if err := errors.Join(sys.MakeDirs(0o700, h.MountPoint(""), h.StateRoot()), sys.MakeDirs(0o711, h.DeviceDir(""), h.entranceDir(""))); err != nil {
		return nil, err
	}
	if h.lxcfs, err = lxcfs.New(filepath.Join(cfg.RunDir, "lxcfs"), cfg.LXCFS); err != nil {
		return nil, err
	}
	existing := map[string]string{}
	for _, ctid := range h.Known() {
		if lc, _ := h.load(ctid); lc != nil { // the sweep reports an error
			existing[ctid] = lc.Config().Cgroups.Path
		}
	}
	if h.cgroups, err = cgroup.Open(cfg.CgroupParent, existing); err == nil {
		h.guard, err = guard.Open(cfg.GuardDir(), []string{"/proc/self/exe", "guard", "--dir", cfg.GuardDir(), "--watchdog", cfg.Watchdog}, cfg.Log)
	}
	if err == nil && len(cfg.Storage) == 0 {
		h.guard.OnDemand()
	}
	return h, err
}

// Cgroups is where the containers' cgroups are.
func (h *Host) Cgroups() *cgroup.Tree { return h.cgroups }

// Watcher has the inits that run.
func (h *Host) Watcher() *Watcher { return h.watch }

// The names below are described in package container.

func (h *Host) MountPoint(ctid string) string { return filepath.Join(h.cfg.DataDir, "root", ctid) }
func (h *Host) StateRoot() string             { return filepath.Join(h.cfg.RunDir, "runc") }
func (h *Host) DeviceDir(ctid string) string  { return filepath.Join(h.cfg.RunDir, "dev", ctid) }

// StatusFile is where the monitor records how a container's init ended.
func (h *Host) StatusFile(ctid string) string { return filepath.Join(h.cfg.RunDir, "exit."+ctid) }

// MemoryRecord says how it stands with the memory of a container that was moved here.
func (h *Host) MemoryRecord(ctid string) string {
	return filepath.Join(h.cfg.RunDir, "memory."+ctid)
}

// load returns libcontainer's view of a container, nil if it knows none.
func (h *Host) load(ctid string) (*libcontainer.Container, error) {
	c, err := libcontainer.Load(h.StateRoot(), ctid)
	if errors.Is(err, libcontainer.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("load the state of %s: %w", ctid, err)
	}
	return c, nil
}

// Running tells whether libcontainer knows a live init of ctid, and in which state it is.
func (h *Host) Running(ctid string) (lc *libcontainer.Container, st libcontainer.Status, pid int, err error) {
	lc, err = h.load(ctid)
	if lc == nil || err != nil {
		return nil, libcontainer.Stopped, 0, err
	}
	st, err = lc.Status()
	if err != nil {
		return nil, 0, 0, fmt.Errorf("status of %s: %w", ctid, err)
	}
	s, err := lc.State()
	if err != nil {
		return nil, 0, 0, fmt.Errorf("state of %s: %w", ctid, err)
	}
	if !sys.Alive(s.InitProcessPid, s.InitProcessStartTime) {
		// libcontainer calls an empty frozen cgroup paused.
		return lc, libcontainer.Stopped, 0, nil
	}
	return lc, st, s.InitProcessPid, nil
}

// CgroupDirs is nil for a stopped container.
func (h *Host) CgroupDirs(ctid string) (cgstat.Dirs, error) {
	lc, st, _, err := h.Running(ctid)
	if err != nil || st == libcontainer.Stopped {
		return nil, err
	}
	s, err := lc.State()
	if err != nil {
		return nil, err
	}
	return s.CgroupPaths, nil
}

// Known lists the containers that libcontainer has a state of.
func (h *Host) Known() (ctids []string) {
	entries, _ := os.ReadDir(h.StateRoot()) // New has made it
	for _, e := range entries {
		ctids = append(ctids, e.Name())
	}
	return ctids
}

// Remains lists every container of which something is there that exists while it runs.
func (h *Host) Remains() (map[string]bool, error) {
	ids := map[string]bool{}
	var errs []error
	dirs := []string{h.StateRoot(), h.DeviceDir(""), h.entranceDir(""), h.MountPoint("")}
	for _, root := range cgroup.Roots() {
		dirs = append(dirs, filepath.Join(root, h.cfg.CgroupParent))
	}
	for _, dir := range dirs {
		es, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
		for _, e := range es {
			if e.IsDir() && sys.IsCTID(e.Name()) {
				ids[e.Name()] = true
			}
		}
	}
	for _, ctid := range h.net.Attached() {
		ids[ctid] = true
	}
	links, err := netlink.LinkList()
	if err != nil {
		errs = append(errs, fmt.Errorf("list network devices: %w", err))
	}
	for _, l := range links {
		if ctid, ok := strings.CutPrefix(l.Attrs().Name, network.HostName("")); ok && sys.IsCTID(ctid) {
			ids[ctid] = true
		}
	}
	return ids, errors.Join(errs...)
}

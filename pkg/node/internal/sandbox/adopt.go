package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"
	"github.com/opencontainers/runc/libcontainer/system"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
)

// Adopt makes libcontainer manage the process tree that CRIU has restored: it writes the state file that libcontainer would have written.
func (b *Box) Adopt() error {
	if err := b.adopt(); err != nil {
		return fmt.Errorf("adopt %s: %w", b.CTID, err)
	}
	b.host.watch.add(b.CTID, b.Init)
	b.host.watchMemory(b.CTID, b.Init)
	return nil
}

func (b *Box) adopt() error {
	h, ctid, pid := b.host, b.CTID, b.Init
	st, err := system.Stat(pid)
	if err != nil {
		return err
	}
	status, err := proc.Read(pid, "status")
	if err != nil {
		return err
	}
	// What the spec has for the next start is not for exec either. No container with full sandboxing is restored.
	started := *b
	started.Spec.Nesting, started.Spec.FullSandbox = b.Spec.Nesting && startedNesting(status), false
	c := *started.config()
	if markSystemd.isSet(b.DeviceDir()) { // what exec starts must see of pidfds what systemd sees
		got, _ := guest.RunningPidfds(pid, b.IDBase)
		limitPidfds(c.Seccomp, got)
	}
	// CRIU restores into a new time namespace; exec must join it.
	ours, _ := os.Readlink("/proc/self/ns/time")
	theirs, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/time", pid))
	if err == nil && theirs != ours {
		c.Namespaces = append(c.Namespaces, configs.Namespace{Type: configs.NEWTIME})
	}
	s := &libcontainer.State{
		BaseState: libcontainer.BaseState{ID: ctid, InitProcessPid: pid, InitProcessStartTime: st.StartTime, Created: time.Now().UTC(),
			Config: c},
		CgroupPaths:         b.Cgroups.GetPaths(),
		NamespacePaths:      map[configs.NamespaceType]string{},
		ExternalDescriptors: []string{"/dev/null", "/dev/null", "/dev/null"},
	}
	for _, t := range configs.NamespaceTypes() {
		if configs.IsNamespaceSupported(t) {
			ns := configs.Namespace{Type: t}
			s.NamespacePaths[t] = ns.GetPath(pid)
		}
	}
	raw, err := json.Marshal(s)
	if err != nil {
		return err
	}
	h.closeEntrance(ctid)
	dir := filepath.Join(h.StateRoot(), ctid)
	if err := errors.Join(os.MkdirAll(dir, 0o711), os.MkdirAll(c.Rootfs, 0o700)); err != nil {
		return err
	}
	// The state is on a tmpfs and lives as long as the process: a rename is enough.
	tmp := filepath.Join(dir, "state.json.tmp")
	if err := os.WriteFile(tmp, raw, 0o600); err != nil {
		return err
	}
	if err := os.Rename(tmp, filepath.Join(dir, "state.json")); err != nil {
		return err
	}
	_, err = libcontainer.Load(h.StateRoot(), ctid)
	return err
}

// watchMemory kills a container if nobody completes its memory any more, as those who do would if they could.
func (h *Host) watchMemory(ctid string, pid int) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return // it has ended
	}
	go func() {
		defer unix.Close(fd)
		complete, err := lazypages.Watch(context.Background(), h.MemoryRecord(ctid))
		if complete {
			return
		}
		h.log.Error("the container is killed: the rest of its memory cannot be fetched", "ctid", ctid, "err", err)
		_ = unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0) // of a process that has ended: nothing to do
	}()
}

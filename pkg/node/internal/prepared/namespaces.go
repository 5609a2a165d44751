package prepared

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// namespaces are all nil, or all there. A privileged container has no user.
type namespaces struct {
	user, ipc, net *os.File
	mount          *os.File // has only an empty tmpfs. CRIU makes one copy of it for each of the container's
}

// MakeNamespaces makes the namespaces, from a thread that move has put where a container is to begin. After an error CRIU makes its own.
func (s *Set) MakeNamespaces(move func()) error {
	var made namespaces
	err := thread.Do(func() error {
		move()
		if err := made.unshare(s.idBase); err != nil {
			return err
		}
		return emptyMounts(made.mount, s.devices)
	})
	if err != nil {
		made.close()
		return err
	}
	s.namespaces = made
	return nil
}

// unshare takes them from a process that never runs: a traced one stops at its exec. The caller's thread is its tracer.
func (n *namespaces) unshare(idBase uint32) error {
	// Unshared once the IDs are mapped, or the files in /proc/net would not be the container's. Go makes the copied mounts private.
	attr := &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWIPC | unix.CLONE_NEWNET | unix.CLONE_NEWNS, Ptrace: true, Pdeathsig: unix.SIGKILL}
	kinds := map[string]**os.File{"ipc": &n.ipc, "net": &n.net, "mnt": &n.mount}
	if idBase != 0 {
		ids := []syscall.SysProcIDMap{{HostID: int(idBase), Size: cluster.IDRange}}
		attr.Cloneflags, attr.UidMappings, attr.GidMappings, attr.GidMappingsEnableSetgroups = unix.CLONE_NEWUSER, ids, ids, true
		kinds["user"] = &n.user
	}
	p, err := os.StartProcess("/bin/true", []string{"true"}, &os.ProcAttr{Sys: attr})
	if err != nil {
		return err
	}
	defer func() {
		_ = p.Kill()
		for status := unix.WaitStatus(0); ; { // p.Wait would take the stop for the end
			if _, err := unix.Wait4(p.Pid, &status, 0, nil); err != unix.EINTR && (err != nil || !status.Stopped()) {
				break
			}
		}
		_ = p.Release()
	}()
	for kind, f := range kinds {
		if *f, err = os.Open(fmt.Sprintf("/proc/%d/ns/%s", p.Pid, kind)); err != nil {
			return err
		}
	}
	return nil
}

// emptyMounts replaces a namespace's copies of the host's mounts by a tmpfs, which it first mounts on dir. The copies would keep other containers' file
// systems busy. The caller's thread stays in the namespace.
func emptyMounts(ns *os.File, dir string) error {
	for _, step := range []func() error{
		func() error { return unix.Unshare(unix.CLONE_FS) },
		func() error { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS) },
		func() error { return unix.Mount("none", dir, "tmpfs", 0, "") },
		func() error { return unix.Chdir(dir) },
		pivotHere,
	} {
		if err := step(); err != nil {
			return fmt.Errorf("empty a mount namespace: %w", err)
		}
	}
	return nil
}

// pivotHere makes the working directory the root, and unmounts the old one.
func pivotHere() error {
	if err := unix.PivotRoot(".", "."); err != nil {
		return os.NewSyscallError("pivot_root", err)
	}
	return os.NewSyscallError("umount", unix.Unmount(".", unix.MNT_DETACH))
}

func (n *namespaces) close() {
	n.user.Close()
	n.ipc.Close()
	n.net.Close()
	go n.mount.Close() // its end waits for an RCU grace period
}

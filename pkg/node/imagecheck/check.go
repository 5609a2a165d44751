// Package imagecheck compares what CRIU's images would give to the processes that are restored from them with what the container's record allows.
//
// CRIU believes its images. That they are what the source sent is known by their digests; that the source is honest is not. So images decide nothing that
// the record decides: in which namespaces and with whose ids the processes live, what is mounted, what they may do at most, and which files come from outside of the
// container. Whatever this package does not know is refused too: the migration is then aborted, and the container runs on at its source.
//
// What a process does with what it is allowed is its own matter, here as at the source: its memory, registers and open files inside of the container are taken as
// they are. So is the content of its seccomp filter, which only has to be there.
package imagecheck

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/inventory"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/mnt"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/pstree"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/seccomp"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/userns"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Allowed is what a container's record allows its processes.
type Allowed struct {
	Capabilities uint64            // the bounding set, bit n: capability n
	External     map[string]string // mounts that the host prepares: where in the container, by CRIU's key
	IDBase       uint32            // the first of the host's ids that the container's user namespace has; 0: it has none of its own
	IDs          uint32            // how many
	Tun          bool              // it may open tun devices
}

// ForbiddenError says what images ask for that the record does not allow.
type ForbiddenError struct{ Image, What string }

func (e *ForbiddenError) Error() string {
	return fmt.Sprintf("image %s: the container's record does not allow %s", e.Image, e.What)
}

func forbidden(image, format string, args ...any) error {
	return &ForbiddenError{image, fmt.Sprintf(format, args...)}
}

// images are CRIU's image files that a container may have, by the part of their name before the first number. Those of the network namespace are not among them:
// the host makes the container's network.
var images = []string{
	"apparmor", "bpfmap-data", "bpfmap-file", "cgroup", "core", "cpuinfo", "fdinfo", "fifo-data", "filelocks", "files", "fs", "ghost-file", "ids", "inventory",
	"ipcns-msg", "ipcns-sem", "ipcns-shm", "ipcns-var", "memfd", "mm", "mountpoints", "pagemap", "pagemap-shmem", "pages", "pidns", "pipes-data", "pstree", "remap-fpath",
	"seccomp", "sk-queues", "stats-dump", "tcp-stream", "timens", "tmpfs-dev", "tty-data", "tty-info", "userns", "utsns",
}

// Check reads the images in dir. Others than CRIU's, by their exact names, are passed over. It returns a *ForbiddenError for the first thing that is not allowed.
func Check(dir fs.FS, a Allowed, others ...string) error {
	entries, err := fs.ReadDir(dir, ".")
	if err != nil {
		return err
	}
	c := checker{dir: dir, allowed: a, names: map[string][]string{}}
	for _, e := range entries {
		if name := e.Name(); !slices.Contains(others, name) {
			kind := kindOf(name)
			if !slices.Contains(images, kind) {
				return forbidden(name, "this kind of image")
			}
			c.names[kind] = append(c.names[kind], name)
		}
	}
	return errors.Join(c.tasks(), c.mounts(), c.userNamespace(), c.files())
}

// kindOf is what comes before a name's first number: "core" of core-24.img.
func kindOf(name string) string {
	base, ok := strings.CutSuffix(name, ".img")
	if !ok {
		return ""
	}
	base = strings.TrimSuffix(base, ".tar.gz")
	parts := strings.Split(base, "-")
	for i, p := range parts {
		if i > 0 && strings.Trim(p, "0123456789abcdef") == "" && p != "" {
			return strings.Join(parts[:i], "-")
		}
	}
	return base
}

type checker struct {
	dir      fs.FS
	allowed  Allowed
	names    map[string][]string // by kind
	root     *mnt.MntEntry       // of the first mount namespace
	external []*mnt.MntEntry     // the volumes, and what else the host provides
}

// tasks checks in which namespaces every task lives, and what it may do.
func (c *checker) tasks() error {
	inv, err := one(c.dir, "inventory.img", &inventory.InventoryEntry{})
	if err != nil {
		return err
	}
	tree, err := read(c.dir, "pstree.img", &pstree.PstreeEntry{})
	if err != nil {
		return err
	}
	if len(tree) == 0 || tree[0].GetPid() != 1 {
		return forbidden("pstree.img", "a first process that is not its init")
	}
	cores := map[string]*criu_core.CoreEntry{}
	for _, name := range c.names["core"] { // of threads too
		if cores[name], err = one(c.dir, name, &criu_core.CoreEntry{}, criuimg.Processor, criuimg.SignalActions); err != nil {
			return err
		}
		if err := c.credentials(name, cores[name].GetThreadCore()); err != nil {
			return err
		}
	}
	root := namespaces{}
	for i, task := range tree {
		core, ids := fmt.Sprintf("core-%d.img", task.GetPid()), fmt.Sprintf("ids-%d.img", task.GetPid())
		entry := cores[core]
		if entry == nil {
			return forbidden("pstree.img", "a process %d without an image", task.GetPid())
		}
		if entry.GetTc().GetTaskState() == dead {
			continue
		}
		in := entry.GetIds()
		if in == nil {
			if in, err = one(c.dir, ids, &criu_core.TaskKobjIdsEntry{}); err != nil {
				return err
			}
		}
		if i == 0 {
			root = namespacesOf(in)
			if err := root.own(namespacesOf(inv.GetRootIds()), c.allowed.IDs > 0); err != nil {
				return forbidden(core, "%v", err)
			}
		} else if !root.admits(namespacesOf(in), namespacesOf(inv.GetRootIds())) {
			return forbidden(core, "other namespaces than its init's")
		}
		if entry.GetThreadCore().GetSeccompMode() != criu_core.SeccompMode_filter {
			return forbidden(core, "a process without a seccomp filter")
		}
	}
	filters, err := one(c.dir, "seccomp.img", &seccomp.SeccompEntry{})
	if err != nil {
		return err
	}
	if len(filters.GetSeccompFilters()) == 0 {
		return forbidden("seccomp.img", "processes without a seccomp filter")
	}
	return nil
}

// dead is CRIU's state of a process of which only the exit code is left.
const dead = 2

func (c *checker) credentials(name string, t *criu_core.ThreadCoreEntry) error {
	cr := t.GetCreds()
	for what, set := range map[string][]uint32{"inheritable": cr.GetCapInh(), "permitted": cr.GetCapPrm(), "effective": cr.GetCapEff(), "bounding": cr.GetCapBnd()} {
		var bits uint64
		for i, word := range set {
			if i > 1 && word != 0 {
				return forbidden(name, "capabilities that nobody knows")
			}
			if i < 2 {
				bits |= uint64(word) << (32 * i)
			}
		}
		if more := bits &^ c.allowed.Capabilities; more != 0 {
			return forbidden(name, "%s capabilities %#x", what, more)
		}
	}
	if p := cr.GetLsmProfile(); p != "" && p != "unconfined" {
		return forbidden(name, "the security profile %q", p)
	}
	return nil
}

// namespaces are those of a task, by CRIU's numbers.
type namespaces struct{ pid, net, ipc, uts, mnt, cgroup, user uint32 }

func namespacesOf(i *criu_core.TaskKobjIdsEntry) namespaces {
	return namespaces{i.GetPidNsId(), i.GetNetNsId(), i.GetIpcNsId(), i.GetUtsNsId(), i.GetMntNsId(), i.GetCgroupNsId(), i.GetUserNsId()}
}

// admits tells whether a task shares init's namespaces. It may have other mount, UTS and IPC namespaces, unless those are the host's.
func (n namespaces) admits(task, host namespaces) bool {
	n.mnt, n.uts, n.ipc = task.mnt, task.uts, task.ipc
	return task == n && task.own(host, task.user != 0 && task.user != host.user) == nil
}

// own tells whether all of them are the container's own, and none is that of the host's CRIU, which would be this host's here.
func (n namespaces) own(host namespaces, user bool) error {
	for _, ns := range []struct {
		name      string
		its, host uint32
	}{{"pid", n.pid, host.pid}, {"network", n.net, host.net}, {"IPC", n.ipc, host.ipc}, {"UTS", n.uts, host.uts}, {"mount", n.mnt, host.mnt}, {"cgroup", n.cgroup, host.cgroup}} {
		if ns.its == 0 || ns.its == ns.host {
			return fmt.Errorf("the host's %s namespace", ns.name)
		}
	}
	if own := n.user != 0 && n.user != host.user; own != user {
		return errors.New("another user namespace")
	}
	return nil
}

// remade are file systems that CRIU mounts anew; none of them shows anything of the host's disks.
var remade = []mnt.Fstype{mnt.Fstype_PROC, mnt.Fstype_SYSFS, mnt.Fstype_DEVTMPFS, mnt.Fstype_TMPFS, mnt.Fstype_DEVPTS, mnt.Fstype_MQUEUE, mnt.Fstype_CGROUP, mnt.Fstype_CGROUP2}

func (c *checker) mounts() error {
	names := c.names["mountpoints"]
	if len(names) == 0 {
		return forbidden("mountpoints", "0 mount namespaces")
	}
	namespaces := make([][]*mnt.MntEntry, len(names))
	for i, name := range names {
		var err error
		if namespaces[i], err = read(c.dir, name, &mnt.MntEntry{}); err != nil {
			return err
		}
		for _, m := range namespaces[i] {
			if m.ExtKey != nil {
				c.external = append(c.external, m)
			}
		}
	}
	for i, name := range names {
		if err := c.mountNamespace(name, namespaces[i]); err != nil {
			return err
		}
	}
	return nil
}

// mountNamespace checks one namespace. All must have the same root, which CRIU takes from the host.
func (c *checker) mountNamespace(name string, all []*mnt.MntEntry) error {
	at := slices.IndexFunc(all, func(m *mnt.MntEntry) bool { return m.GetMountpoint() == "/" })
	if at < 0 {
		return forbidden(name, "processes without a root")
	}
	root := all[at]
	if c.root == nil {
		c.root = root
	}
	if a, b := root, c.root; a.GetRootDev() != b.GetRootDev() || a.GetRoot() != b.GetRoot() || a.GetFstype() != b.GetFstype() || a.GetSource() != b.GetSource() || a.GetOptions() != b.GetOptions() {
		return forbidden(name, "mount namespaces with different roots")
	}
	own := append(slices.Clone(c.external), root)
	for _, m := range all {
		where, known := c.allowed.External[m.GetExtKey()]
		switch {
		case m.GetWithPlugin(), m.GetExtMount():
			return forbidden(name, "a mount from outside at %s", m.GetMountpoint())
		case m.ExtKey != nil && (!known || where != m.GetMountpoint()):
			return forbidden(name, "the external mount %q at %s", m.GetExtKey(), m.GetMountpoint())
		case m.ExtKey != nil, m == root, slices.Contains(remade, mnt.Fstype(m.GetFstype())):
		case mnt.Fstype(m.GetFstype()) == mnt.Fstype_AUTO && m.GetFsname() == "ramfs":
		case mnt.Fstype(m.GetFstype()) == mnt.Fstype_UNSUPPORTED && slices.ContainsFunc(own, func(o *mnt.MntEntry) bool {
			return m.GetRootDev() == o.GetRootDev() && below(m.GetRoot(), o.GetRoot())
		}): // a directory of its own that is mounted a second time
		default:
			return forbidden(name, "a file system of type %s, source %q, at %s", mnt.Fstype(m.GetFstype()), m.GetSource(), m.GetMountpoint())
		}
	}
	return nil
}

func below(dir, root string) bool {
	return root == "/" || dir == root || strings.HasPrefix(dir, root+"/")
}

func (c *checker) userNamespace() error {
	names := c.names["userns"]
	if c.allowed.IDs == 0 {
		if len(names) > 0 {
			return forbidden(names[0], "a user namespace")
		}
		return nil
	}
	if len(names) != 1 {
		return forbidden("userns", "%d user namespaces", len(names))
	}
	ns, err := one(c.dir, names[0], &userns.UsernsEntry{})
	if err != nil {
		return err
	}
	for _, ids := range [][]*userns.UidGidExtent{ns.GetUidMap(), ns.GetGidMap()} {
		if len(ids) != 1 || ids[0].GetFirst() != 0 || ids[0].GetLowerFirst() != c.allowed.IDBase || ids[0].GetCount() != c.allowed.IDs {
			return forbidden(names[0], "ids of the host other than %d to %d", c.allowed.IDBase, c.allowed.IDBase+c.allowed.IDs-1)
		}
	}
	return nil
}

// files checks that nothing is open that lies outside of the container.
func (c *checker) files() error {
	all, err := read(c.dir, "files.img", &fdinfo.FileEntry{})
	if err != nil {
		return err
	}
	for _, f := range all {
		switch {
		case f.GetType() == fdinfo.FdTypes_EXT, f.GetExt() != nil, f.GetReg().GetExt():
			return forbidden("files.img", "an open file from outside (%d)", f.GetId())
		case f.GetType() == fdinfo.FdTypes_TUNF && !c.allowed.Tun, f.GetType() == fdinfo.FdTypes_AUTOFS_PIPE:
			return forbidden("files.img", "an open file of type %s (%d)", f.GetType(), f.GetId())
		case slices.Contains(strings.Split(f.GetReg().GetName(), "/"), ".."):
			return forbidden("files.img", "the path %q", f.GetReg().GetName())
		}
	}
	return nil
}

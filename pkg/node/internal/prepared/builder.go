package prepared

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// CRIU's limits, from criu/vz/prepared-mounts.c.
const (
	mostMounts     = 512
	mostNamespaces = 128
)

// Fits tells whether [Set.MakeMounts] takes a preview of that size.
func Fits(preview []mounts.Table) bool {
	return len(preview) <= mostNamespaces && len(slices.Concat(preview...)) <= mostMounts
}

// Sources are the host's directories that a container's mounts show.
type Sources struct {
	Root     string
	External map[string]string // by key
	// WholeOnly leaves out the mounts of directories in them, other than in the container's /dev. A mount keeps the inode of a deleted directory in use.
	WholeOnly bool
}

// MakeMounts makes the container's mount namespaces, with each mount of a directory that can be there already.
// CRIU makes the others, or all after an error. [Set.CheckMounts] must follow.
func (s *Set) MakeMounts(preview []mounts.Table, from Sources) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ipc == nil || s.trees != nil || len(preview) == 0 || !Fits(preview) {
		return nil
	}
	s.trees = &trees{tmpfs: map[uint32]*tmpfs{}}
	b := builder{Set: s, hosts: map[uint32]bool{}}
	if err := thread.AsOwner(int(s.idBase), func() error { return b.build(preview, from) }); err != nil || s.Mounts() == 0 {
		return errors.Join(err, s.dropTrees())
	}
	return nil
}

// builder works on a thread of its own, and goes back and forth between namespaces: the kernel clones and attaches mounts only in the caller's.
type builder struct {
	*Set
	proc *os.File
	// host is a copy of the host's mounts that the container's user namespace owns. The kernel has locked their flags, so the container
	// cannot lift the restrictions of a mount that is cloned from there.
	host    *os.File
	origins []*origin
	hosts   map[uint32]bool // the devices that come from the host
	open    []*os.File
}

// origin is a mount in the copy of the host's, from which those of the container are cloned.
type origin struct {
	of        *mounts.Mount
	dir       *os.File
	wholeOnly bool
	tmpfs     *tmpfs // if it is the container's own
}

func (b *builder) build(preview []mounts.Table, from Sources) (err error) {
	defer func() {
		_ = enter(b.mount) // the copy would else last as long as this thread, and keep other containers' file systems busy
		for _, f := range append(b.open, b.host, b.proc) {
			f.Close()
		}
	}()
	if b.proc, err = os.Open("/proc"); err != nil {
		return err
	}
	if err := errors.Join(unix.Unshare(unix.CLONE_FS), unix.Setns(int(b.net.Fd()), unix.CLONE_NEWNET)); err != nil { // sysfs shows the caller's network
		return err
	}
	if b.host, err = copyMounts(b.user, b.proc); err != nil {
		return err
	}
	if err := enter(b.host); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return os.NewSyscallError("make mounts private", err)
	}
	b.openSources(preview[0], from)
	for _, t := range preview {
		if err := b.buildTree(t.Exposed()); err != nil {
			return err
		}
	}
	return nil
}

func enter(ns *os.File) error {
	return os.NewSyscallError("setns", unix.Setns(int(ns.Fd()), unix.CLONE_NEWNS))
}

// keep has a descriptor closed when the builder ends.
func (b *builder) keep(fd int, err error) (*os.File, error) {
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "mount")
	b.open = append(b.open, f)
	return f, nil
}

func (b *builder) openDir(name string) (*os.File, error) {
	return b.keep(unix.Open(name, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0))
}

// openBelow opens a directory in the mount of dir. The container has made the path.
func (b *builder) openBelow(dir *os.File, name string) (*os.File, error) {
	return b.keep(unix.Openat2(int(dir.Fd()), cmp.Or(name, "."), &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	}))
}

// openSources opens init's root and external mounts. One that is a file, or missing, is left to CRIU with all mounts of it.
func (b *builder) openSources(init mounts.Table, from Sources) {
	for _, m := range init {
		source := from.External[m.Key]
		if m.Point == "/" {
			source = from.Root
		} else if m.Key == "" {
			continue
		}
		b.hosts[m.Device] = true
		if dir, err := b.openDir(source); err == nil && (m.Key != "" || m.Directory) {
			of := &mounts.Mount{Placement: m.Placement}
			b.trees.relied = append(b.trees.relied, of)
			b.origins = append(b.origins, &origin{of: of, dir: dir, wholeOnly: from.WholeOnly && !strings.HasPrefix(source, b.devices)})
		}
	}
}

// originOf returns the narrowest origin that has a path of a device, and the path in it.
func (b *builder) originOf(device uint32, name string) (found *origin, below string) {
	for _, o := range b.origins {
		if rest, ok := relative(name, o.of.Root); ok && o.of.Device == device && (found == nil || len(rest) < len(below)) {
			found, below = o, rest
		}
	}
	return found, below
}

func relative(name, dir string) (string, bool) {
	rest, ok := strings.CutPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
	return strings.Trim(rest, "/"), ok
}

// buildTree makes a namespace of those of its exposed mounts that can be made.
func (b *builder) buildTree(exposed []*mounts.Mount) (err error) {
	type attached struct {
		*mounts.Mount
		root *os.File
	}
	var t *tree
	all := map[uint32]attached{}
	for i, m := range exposed {
		parent := all[m.Parent]
		if !m.Directory || i > 0 && parent.root == nil {
			continue
		}
		if err := enter(b.host); err != nil {
			return err
		}
		dirs, origins := len(b.trees.dirs), len(b.origins)
		root, err := b.clone(m)
		switch {
		case err != nil:
		case i == 0:
			if t, err = b.newTree(root); err != nil {
				return err
			}
		default:
			err = b.attach(t, root, m, parent.Mount, parent.root)
		}
		if err == nil || len(b.trees.dirs) > dirs {
			b.rely(*m)
		}
		if err != nil {
			b.origins = b.origins[:origins] // CRIU would not learn of a new file system
			continue
		}
		all[m.ID], t.ids = attached{m, root}, append(t.ids, m.ID)
	}
	if t != nil {
		t.built, err = t.read()
	}
	return err
}

func (b *builder) rely(m mounts.Mount) {
	if b.hosts[m.Device] {
		m.Type = "" // nothing was made from it
	}
	b.trees.relied = append(b.trees.relied, &m)
}

// newTree makes a namespace whose only mount is root.
func (b *builder) newTree(root *os.File) (t *tree, err error) {
	if err := enter(b.mount); err != nil {
		return nil, err
	}
	t = &tree{}
	if t.ns, err = copyMounts(b.user, b.proc); err != nil {
		return nil, err
	}
	b.trees.namespaces = append(b.trees.namespaces, t)
	if err := enter(t.ns); err != nil {
		return nil, err
	}
	if err := unix.MoveMount(int(root.Fd()), "", unix.AT_FDCWD, "/", unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return nil, os.NewSyscallError("move_mount", err)
	}
	if err := errors.Join(root.Chdir(), pivotHere()); err != nil {
		return nil, err
	}
	fd, err := unix.Openat(int(b.proc.Fd()), "thread-self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("open mountinfo", err)
	}
	t.info = os.NewFile(uintptr(fd), "mountinfo")
	return t, nil
}

func (b *builder) attach(t *tree, root *os.File, m, parent *mounts.Mount, parentRoot *os.File) error {
	name, _ := relative(m.Point, parent.Point)
	if o, below := b.originOf(parent.Device, path.Join(parent.Root, name)); o != nil {
		b.makeDirs(o, below)
	}
	point, err := b.openBelow(parentRoot, name)
	if err != nil {
		return err
	}
	if err := enter(t.ns); err != nil {
		return err
	}
	return unix.MoveMount(int(root.Fd()), "", int(point.Fd()), "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
}

// makeDirs makes a path in a tmpfs of the container's own, as far as it can.
func (b *builder) makeDirs(o *origin, name string) {
	if o.tmpfs == nil || name == "" || name != path.Clean("/" + name)[1:] {
		return
	}
	for end := range len(name) + 1 {
		if (end == len(name) || name[end] == '/') && unix.Mkdirat(int(o.dir.Fd()), name[:end], 0o700) == nil { // there are no links yet
			b.trees.dirs = append(b.trees.dirs, madeDir{o.tmpfs, name[:end]})
		}
	}
}

var errLater = errors.New("left to CRIU")

// clone returns a detached mount that shows what m does, with its flags.
func (b *builder) clone(m *mounts.Mount) (*os.File, error) {
	o, below := b.originOf(m.Device, m.Root)
	if m.Key != "" {
		o, below = nil, ""
		if i := slices.IndexFunc(b.origins, func(o *origin) bool { return o.of.Key == m.Key }); i >= 0 {
			o = b.origins[i]
		}
	}
	if o == nil && m.Root == "/" && !b.hosts[m.Device] {
		var err error
		if o, err = b.newFileSystem(m); err != nil {
			return nil, err
		}
		b.origins = append(b.origins, o)
	}
	if o == nil || o.wholeOnly && below != "" {
		return nil, errLater
	}
	b.makeDirs(o, below)
	dir, err := b.openBelow(o.dir, below)
	if err != nil {
		return nil, err
	}
	root, err := b.keep(cloneMount(dir))
	if err != nil {
		return nil, err
	}
	return root, unix.MountSetattr(int(root.Fd()), "", unix.AT_EMPTY_PATH, attributes(m.Flags))
}

func cloneMount(dir *os.File) (int, error) {
	return unix.OpenTree(int(dir.Fd()), "", unix.AT_EMPTY_PATH|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
}

func attributes(flags uint32) *unix.MountAttr {
	attr := &unix.MountAttr{Attr_clr: unix.MOUNT_ATTR__ATIME}
	for flag, bit := range map[uint32]uint64{
		unix.MS_RDONLY: unix.MOUNT_ATTR_RDONLY, unix.MS_NOSUID: unix.MOUNT_ATTR_NOSUID, unix.MS_NODEV: unix.MOUNT_ATTR_NODEV,
		unix.MS_NOEXEC: unix.MOUNT_ATTR_NOEXEC, unix.MS_NOATIME: unix.MOUNT_ATTR_NOATIME, unix.MS_STRICTATIME: unix.MOUNT_ATTR_STRICTATIME,
		unix.MS_NODIRATIME: unix.MOUNT_ATTR_NODIRATIME, unix.MS_NOSYMFOLLOW: unix.MOUNT_ATTR_NOSYMFOLLOW,
	} {
		if attr.Attr_clr |= bit; flags&flag != 0 {
			attr.Attr_set |= bit
		}
	}
	return attr
}

// newFileSystem mounts one of the container's own in the copy of the host's mounts. Each covers the last, which stays open.
func (b *builder) newFileSystem(m *mounts.Mount) (o *origin, err error) {
	o = &origin{of: m}
	switch m.Type {
	case "tmpfs":
		o.tmpfs, err = b.attachTmpfs(m)
	case "sysfs", "devpts":
		err = b.mountKernelFS(m)
	default:
		err = errLater
	}
	if err == nil {
		o.dir, err = b.openDir(b.devices)
	}
	return o, err
}

func (b *builder) attachTmpfs(m *mounts.Mount) (*tmpfs, error) {
	if !CanMake(m.Source, m.Options) {
		return nil, errLater
	}
	fs := b.mounts[m.Device] // its files may have begun to come
	if fs == nil {
		var err error
		if fs, err = b.tmpfs(m.Device, m.Source, m.Options); err != nil {
			return nil, err
		}
	}
	if err := unix.MoveMount(int(fs.root.Fd()), "", unix.AT_FDCWD, b.devices, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return nil, err
	}
	fd, err := cloneMount(fs.root) // that mount ends with the copy
	if err != nil {
		b.dropTmpfs(m.Device)
		return nil, err
	}
	fs.root.Close()
	fs.root, b.trees.tmpfs[m.Device] = os.NewFile(uintptr(fd), "tmpfs"), fs
	return fs, nil
}

func (b *builder) mountKernelFS(m *mounts.Mount) error {
	options, err := parseOptions(m.Options, -int64(b.idBase))
	if err != nil {
		return err
	}
	var list []string
	for name, value := range options {
		list = append(list, fmt.Sprintf("%s=%s", name, value))
	}
	flags := m.Flags &^ unix.MS_RDONLY
	if m.Type == "sysfs" && readOnly(*m) { // CRIU makes a devpts read-only when it has filled it
		flags |= unix.MS_RDONLY
	}
	return mountAs(b.user, m.Source, b.devices, m.Type, flags, strings.Join(list, ","))
}

// readOnly tells whether the mount's file system is.
func readOnly(m mounts.Mount) bool { return strings.HasPrefix(m.Options+",", "ro,") }

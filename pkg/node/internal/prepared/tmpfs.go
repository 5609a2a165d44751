package prepared

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/mnt"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// tmpfs is one that is mounted nowhere yet.
type tmpfs struct {
	root    *os.File
	source  string
	options map[string]string
	limits  unix.Statfs_t // that the options mean. They are lifted until its files are in place: for a moment each is there twice
}

// parseOptions reads those of a tmpfs, and adds idBase to its owner. It fails for one that only CRIU's own mount can restore.
func parseOptions(text string, idBase uint32) (map[string]string, error) {
	all := map[string]string{}
	for option := range strings.SplitSeq(text, ",") {
		switch name, value, _ := strings.Cut(option, "="); name {
		case "", "rw", "ro":
		case "uid", "gid":
			id, err := strconv.ParseUint(value, 10, 32)
			if err != nil {
				return nil, err
			}
			all[name] = strconv.FormatUint(id+uint64(idBase), 10)
		case "size", "nr_inodes", "mode", "inode32", "inode64", "huge":
			all[name] = value
		default:
			return nil, fmt.Errorf("a tmpfs with the option %q", name)
		}
	}
	return all, nil
}

// CanMake tells whether a tmpfs with this source and these options in mountinfo can be made beforehand.
func CanMake(source, options string) bool {
	_, err := parseOptions(options, 0)
	return err == nil && source != "" && len(source) < 256 // the limit of fsconfig
}

func (s *Set) tmpfsFile(g memory.Segment) (*os.File, error) {
	device := memory.FileDevice(g.ID)
	options, err := parseOptions(g.Options, 0)
	if err != nil {
		return nil, err
	}
	m := s.mounts[device]
	if m == nil || m.source != g.Source || !maps.Equal(m.options, options) { // it may have been remounted
		s.dropTmpfs(device)
		m = &tmpfs{source: g.Source, options: options}
		if err := m.mount(s.user); err != nil {
			m.root.Close()
			return nil, fmt.Errorf("make a tmpfs: %w", err)
		}
		s.mounts[device] = m
	}
	return unnamedFile(s.idBase, int(m.root.Fd()), ".")
}

func (s *Set) dropTmpfs(device uint32) {
	if m := s.mounts[device]; m != nil {
		m.root.Close()
		delete(s.mounts, device)
	}
}

func (m *tmpfs) mount(user *os.File) error {
	fs, err := fsopen(user)
	if err != nil {
		return os.NewSyscallError("fsopen", err)
	}
	defer unix.Close(fs)
	err = unix.FsconfigSetString(fs, "source", m.source)
	for name, value := range m.options {
		if value == "" {
			err = errors.Join(err, unix.FsconfigSetFlag(fs, name))
		} else {
			err = errors.Join(err, unix.FsconfigSetString(fs, name, value))
		}
	}
	if err = errors.Join(err, unix.FsconfigCreate(fs)); err != nil {
		return os.NewSyscallError("fsconfig", err)
	}
	root, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("fsmount", err)
	}
	m.root = os.NewFile(uintptr(root), "tmpfs")
	if err := unix.Fstatfs(root, &m.limits); err != nil {
		return os.NewSyscallError("statfs", err)
	}
	return m.limit(1 << 40)
}

// limit sets the limits to what they should be, with so many more blocks and inodes. A tmpfs without a limit cannot get one.
func (m *tmpfs) limit(more uint64) error {
	fs, err := unix.Fspick(int(m.root.Fd()), "", unix.FSPICK_EMPTY_PATH|unix.FSPICK_CLOEXEC)
	if err != nil {
		return os.NewSyscallError("fspick", err)
	}
	defer unix.Close(fs)
	for name, n := range map[string]uint64{"nr_blocks": m.limits.Blocks, "nr_inodes": m.limits.Files} {
		if n != 0 {
			err = errors.Join(err, unix.FsconfigSetString(fs, name, strconv.FormatUint(n+more, 10)))
		}
	}
	if err = errors.Join(err, unix.FsconfigReconfigure(fs)); err != nil {
		return fmt.Errorf("set the size of a tmpfs: %w", err)
	}
	return nil
}

// Check drops each tmpfs that is not as the images of the frozen container have it. s may be nil.
func (s *Set) Check(images string) error {
	if s == nil || len(s.mounts) == 0 {
		return nil
	}
	var all []*mnt.MntEntry
	files, _ := filepath.Glob(filepath.Join(images, "mountpoints-*.img")) // the pattern is valid
	for _, file := range files {
		img, err := criuimg.Open(file, &mnt.MntEntry{})
		if err != nil {
			return err
		}
		all = append(all, img.Entries...)
	}
	for device, m := range s.mounts {
		i := slices.IndexFunc(all, func(e *mnt.MntEntry) bool { return e.GetRootDev() == device })
		if i < 0 || !m.is(all[i], s.idBase) {
			s.dropTmpfs(device)
		}
	}
	return nil
}

func (m *tmpfs) is(e *mnt.MntEntry, idBase uint32) bool {
	options, err := parseOptions(e.GetOptions(), idBase)
	return err == nil && maps.Equal(options, m.options) && e.GetSource() == m.source && e.GetFstype() == uint32(mnt.Fstype_TMPFS) &&
		e.GetSbFlags()&^unix.MS_RDONLY == 0
}

// Has tells whether CRIU will be given a tmpfs, by its minor device number at the source. s may be nil.
func (s *Set) Has(device uint32) bool { return s != nil && s.mounts[device] != nil }

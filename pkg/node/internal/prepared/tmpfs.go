package prepared

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
)

// tmpfs is one that is mounted nowhere yet.
type tmpfs struct {
	root    *os.File
	source  string
	options map[string]string
	limits  unix.Statfs_t // that the options mean
	lifted  bool          // they are, until files that were made beforehand are in place: for a moment each is there twice
}

// parseOptions reads those of a tmpfs or devpts, and adds shift to the IDs. It fails for one that only CRIU's own mount can restore.
func parseOptions(text string, shift int64) (map[string]string, error) {
	all := map[string]string{}
	for option := range strings.SplitSeq(text, ",") {
		switch name, value, _ := strings.Cut(option, "="); name {
		case "", "rw", "ro", "newinstance":
		case "uid", "gid":
			id, err := strconv.ParseUint(value, 10, 32)
			if err != nil {
				return nil, err
			}
			all[name] = strconv.FormatInt(int64(id)+shift, 10)
		case "size", "nr_inodes", "mode", "inode32", "inode64", "huge", "ptmxmode", "max":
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
	s.mu.Lock()
	defer s.mu.Unlock()
	m, err := s.tmpfs(memory.FileDevice(g.ID), g.Source, g.Options)
	if err == nil && !m.lifted {
		m.lifted, err = true, m.limit(1<<40)
	}
	if err != nil {
		return nil, err
	}
	return unnamedFile(s.idBase, int(m.root.Fd()), ".")
}

// tmpfs returns that of a device at the source. It makes one if there is none, or if it has been remounted.
func (s *Set) tmpfs(device uint32, source, text string) (*tmpfs, error) {
	options, err := parseOptions(text, 0)
	if err != nil {
		return nil, err
	}
	m := s.mounts[device]
	if m == nil || m.source != source || !maps.Equal(m.options, options) {
		s.dropTmpfs(device)
		m = &tmpfs{source: source, options: options}
		if err := m.mount(s.user); err != nil {
			m.root.Close()
			return nil, fmt.Errorf("create a tmpfs: %w", err)
		}
		s.mounts[device] = m
	}
	return m, nil
}

func (s *Set) anyLifted() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.mounts)), func(m *tmpfs) bool { return m.lifted })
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
	return os.NewSyscallError("statfs", unix.Fstatfs(root, &m.limits))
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
	tables, err := mounts.ReadTables(images)
	if err != nil {
		return err
	}
	all := slices.Concat(tables...)
	for device, m := range s.mounts {
		i := slices.IndexFunc(all, func(e mounts.Mount) bool { return e.Device == device })
		if i < 0 || !m.is(all[i], s.idBase) {
			s.dropTmpfs(device)
		}
	}
	return nil
}

func (m *tmpfs) is(e mounts.Mount, idBase uint32) bool {
	options, err := parseOptions(e.Options, int64(idBase))
	return err == nil && maps.Equal(options, m.options) && e.Source == m.source && e.Type == "tmpfs"
}

// Has tells whether CRIU will be given a tmpfs, by its minor device number at the source. s may be nil.
func (s *Set) Has(device uint32) bool { return s != nil && s.mounts[device] != nil }

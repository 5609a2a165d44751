// Package guestfs reads and writes the files of a guest, which may be anything and may change meanwhile.
package guestfs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"
)

// Bounds of what is read of a guest.
const (
	maxFile    = 1 << 20
	MaxEntries = 1024 // of a directory, or of a pattern's matches
)

// The budget of one [Within]. Links let a guest multiply the bounds above, while its container's lock is held.
const (
	maxOpens = 50000
	maxBytes = 64 << 20
	maxCPU   = 2 * time.Second // for what is not counted: long chains of links, listing, parsing
)

// ErrTooMuch is the result of a [Within] whose budget is spent. From then on no file was found, and none was changed.
var ErrTooMuch = errors.New("reading its files is too much work")

// ErrUnread is the same after a file that could not be read. To go on would take it for a missing one.
var ErrUnread = errors.New("one of its files cannot be read")

// Root is the root directory of a guest. Paths are absolute, and resolve as they do in the guest: no symbolic link leads out of its root.
type Root struct {
	root    int
	rights  *Rights
	Changed bool // something was written or removed

	opens int
	bytes int64
	began time.Duration // the thread's CPU time
	spent error
}

// Within runs do with the [Rights] of the guest's root user owner, who also owns the new files. 0 is the host's root: that is only for a
// directory without the guest's mounts, which may show files of the host.
func Within(dir string, owner uint32, do func(*Root) error) error {
	root, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: dir, Err: err}
	}
	defer unix.Close(root)
	return As(owner, func(rights *Rights) error {
		f := &Root{root: root, rights: rights, began: threadCPU()}
		err := do(f)
		return cmp.Or(f.spent, err)
	})
}

func threadCPU() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now) // every kernel has it
	return time.Duration(now.Nano())
}

// affords tells whether the budget allows more work on name. After one no it never does: nothing is written on partial knowledge.
func (f *Root) affords(name string) bool {
	if f.spent == nil && (f.opens > maxOpens || f.bytes > maxBytes || threadCPU()-f.began > maxCPU) {
		f.spent = fmt.Errorf("%w, and was given up at %.200q; have fewer files, links or includes there", ErrTooMuch, name)
	}
	return f.spent == nil
}

// Stat follows symbolic links. It returns nil if there is no such file.
func (f *Root) Stat(name string) os.FileInfo {
	file, err := f.find(name, 0)
	if err != nil {
		return nil
	}
	defer file.Close()
	info, _ := file.Stat()
	return info
}

// Exists follows symbolic links.
func (f *Root) Exists(name string) bool { return f.Stat(name) != nil }

// inParent calls do with the directory of a file, and the file's name there, as [Rights.Over] does.
func (f *Root) inParent(name string, do func(dir int, base string) error) error {
	dir, err := f.find(path.Dir(name), 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	fd := int(dir.Fd())
	return f.rights.Over(fd, func() error { return do(fd, path.Base(name)) })
}

// Link returns the target of a symbolic link; empty for anything else.
func (f *Root) Link(name string) (target string) {
	_ = f.inParent(name, func(dir int, base string) error {
		target = readLink(dir, base)
		return nil
	})
	return target
}

// Resolve returns a path without its symbolic links. The file need not exist. It is empty if the links do not end.
func (f *Root) Resolve(name string) string {
	resolved, _ := securejoin.SecureJoinVFS("/", name, links{f})
	return resolved
}

// links is a [securejoin.VFS].
type links struct{ *Root }

func (l links) Readlink(name string) (string, error) { return l.Link(name), l.spent }

func (l links) Lstat(name string) (os.FileInfo, error) {
	file, err := l.find(name, unix.O_NOFOLLOW)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return file.Stat()
}

// Load returns the text of a regular file; ok is false for anything else. If that may be there but cannot be read, the [Within] ends
// with [ErrUnread].
func (f *Root) Load(name string) (text string, ok bool) {
	text, ok, err := f.load(name, maxFile)
	if err != nil && f.spent == nil {
		f.spent = fmt.Errorf("%w: %.200q: %v", ErrUnread, name, err)
	}
	return text, ok
}

// Read is [Root.Load] where a missing file counts as empty.
func (f *Root) Read(name string) string {
	text, _ := f.Load(name)
	return text
}

// TryRead is [Root.Read] for a caller that can do without the file: it gets the error, and the [Within] goes on.
func (f *Root) TryRead(name string) (string, error) {
	text, _, err := f.load(name, maxFile)
	if err != nil {
		return "", fmt.Errorf("%.200q: %w", name, err)
	}
	return text, nil
}

// Peek is [Root.Read] for a search among files that may be anything, such as programs. One that cannot be read counts as empty too.
func (f *Root) Peek(name string) string { return f.PeekUpTo(name, maxFile) }

// PeekUpTo is [Root.Peek] for a file of at most limit bytes.
func (f *Root) PeekUpTo(name string, limit int64) string {
	text, _, _ := f.load(name, limit)
	return text
}

func (f *Root) load(name string, limit int64) (text string, ok bool, err error) {
	found, err := f.find(name, 0)
	if err != nil {
		if err = errors.Unwrap(err); slices.Contains([]error{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.ENAMETOOLONG}, err) {
			err = nil
		}
		return "", false, err
	}
	defer found.Close()
	tooLarge := func() error { return fmt.Errorf("it is larger than %d MiB; shorten it", limit>>20) }
	switch info, err := found.Stat(); {
	case err != nil || !info.Mode().IsRegular():
		return "", false, err
	case info.Size() > limit:
		return "", false, tooLarge()
	case info.Size() == 0: // as the files of /proc are, some of which block
		return "", true, nil
	}
	file, err := f.reopen(found, 0)
	if err != nil {
		return "", false, err
	}
	defer file.Close()
	raw, err := io.ReadAll(io.LimitReader(file, limit+1))
	if f.bytes += int64(len(raw)); err != nil || !f.affords(name) {
		return "", false, err
	} else if int64(len(raw)) > limit {
		return "", false, tooLarge()
	}
	return string(raw), true, nil
}

// Glob returns the paths that match absolute patterns, those of each in order.
func (f *Root) Glob(patterns ...string) (found []string) {
	for _, pattern := range patterns {
		if len(pattern) >= unix.PathMax {
			continue
		}
		level := []string{"/"}
		for part := range strings.SplitSeq(strings.Trim(path.Clean(pattern), "/"), "/") {
			var next []string
			for _, dir := range level {
				for _, name := range f.matching(dir, part) {
					next = append(next, path.Join(dir, name))
				}
				if len(next) >= MaxEntries {
					next = next[:MaxEntries]
					break
				}
			}
			level = next
		}
		found = append(found, level...)
	}
	return found
}

// matching returns the names in a directory that match one part of a pattern.
func (f *Root) matching(dir, part string) []string {
	if part != "" && !strings.ContainsAny(part, `*?[\`) {
		if _, err := (links{f}).Lstat(path.Join(dir, part)); err != nil {
			return nil
		}
		return []string{part}
	}
	return slices.DeleteFunc(f.List(dir), func(name string) bool {
		if !f.affords(dir) {
			return true
		}
		ok, _ := path.Match(part, name)
		return !ok || name[0] == '.' && part[0] != '.'
	})
}

// List returns the names of up to [MaxEntries] files in a directory.
func (f *Root) List(dir string) []string { return f.ListUpTo(dir, MaxEntries) }

// ListUpTo is [Root.List] with another limit.
func (f *Root) ListUpTo(dir string, limit int) []string {
	found, err := f.find(dir, 0)
	if err != nil {
		return nil
	}
	defer found.Close()
	file, err := f.reopen(found, unix.O_DIRECTORY)
	if err != nil {
		return nil
	}
	defer file.Close()
	names, _ := file.Readdirnames(limit)
	slices.Sort(names)
	return names
}

// MkdirAll makes a directory and those above it.
func (f *Root) MkdirAll(dir string) error { return f.MkdirAllFor(dir, 0, 0) }

// MkdirAllFor is [Root.MkdirAll], but what it makes in a directory of the guest's user uid belongs to that user and to gid.
func (f *Root) MkdirAllFor(dir string, uid, gid int) error {
	if dir == "/" || f.Exists(dir) {
		return nil
	}
	if err := f.MkdirAllFor(path.Dir(dir), uid, gid); err != nil {
		return err
	}
	return f.inParent(dir, func(parent int, base string) error {
		var st unix.Stat_t
		if root := int(f.rights.owner); uid != 0 && unix.Fstat(parent, &st) == nil && int(st.Uid) == root+uid {
			defer become(root, root)
			if err := become(root+uid, root+gid); err != nil {
				return err
			}
		}
		return unix.Mkdirat(parent, base, 0o755)
	})
}

// Put gives a file a text. With an empty one it removes the file.
func (f *Root) Put(name, text string, mode os.FileMode) error {
	if text == "" {
		f.Remove(name)
		return nil
	}
	if f.Link(name) == "" && f.Peek(name) == text {
		return nil
	}
	return f.Replace(name, text, mode)
}

// Remove removes a file if it can.
func (f *Root) Remove(name string) {
	if f.inParent(name, func(dir int, base string) error { return unix.Unlinkat(dir, base, 0) }) == nil {
		f.Changed = true
	}
}

// Replace is atomic, also in a crash.
func (f *Root) Replace(name, text string, mode os.FileMode) error {
	return f.replace(name, text, mode, nil)
}

// Rewrite is [Root.Replace] for a file of the guest's own: see [Inherit]. In the place of anything but a regular file it makes one that all can read.
func (f *Root) Rewrite(name, text string) error {
	old, err := f.find(name, unix.O_NOFOLLOW)
	if errors.Is(err, unix.ENOENT) {
		return f.Replace(name, text, 0o644)
	} else if err != nil {
		return err
	}
	defer old.Close()
	if info, err := old.Stat(); err != nil {
		return err
	} else if !info.Mode().IsRegular() {
		return f.Replace(name, text, 0o644)
	}
	return f.replace(name, text, 0o600, old)
}

// replace has the new file inherit from old, unless that is nil.
func (f *Root) replace(name, text string, mode os.FileMode, old *os.File) error {
	err := f.MkdirAll(path.Dir(name))
	if err == nil {
		err = f.inParent(name, func(dir int, base string) error {
			temporary := "." + base + ".vzcluster-new"
			_ = unix.Unlinkat(dir, temporary, 0)
			fd, err := unix.Openat(dir, temporary, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, uint32(mode))
			if err != nil {
				return err
			}
			file := os.NewFile(uintptr(fd), name)
			if _, err = file.WriteString(text); err == nil && old != nil {
				from := int(old.Fd())
				err = f.rights.with(f.rights.owns(fd) && f.rights.owns(from), func() error { return Inherit(fd, from) })
			}
			if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
				err = unix.Renameat(dir, temporary, dir, base)
			}
			if err != nil {
				_ = unix.Unlinkat(dir, temporary, 0)
			}
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	f.Changed = true
	return nil
}

// Symlink makes name a symbolic link.
func (f *Root) Symlink(target, name string) error {
	if f.Link(name) == target {
		return nil
	}
	if err := f.MkdirAll(path.Dir(name)); err != nil {
		return err
	}
	f.Changed = true
	return f.inParent(name, func(dir int, base string) error { return unix.Symlinkat(target, dir, base) })
}

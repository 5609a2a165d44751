package sockets

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// Names is the unit for unix sockets whose file was renamed. CRIU binds them to their original path.
type Names struct{ Renames []rename }

type rename struct {
	PID      int // who sees the paths
	From, To string
}

// Name implements [carry.Unit].
func (*Names) Name() string { return "unix-names" }

// unixName returns a socket's path, its abstract name with the leading zero byte, or "".
func unixName(fd int) string { return unixAddress(unix.SYS_GETSOCKNAME, fd) }

// unixAddress is [unixName] by getsockname or getpeername.
func unixAddress(call uintptr, fd int) string {
	var raw [unix.SizeofSockaddrUnix + 1]byte
	size := uint32(len(raw))
	_, _, errno := unix.Syscall(call, uintptr(fd), uintptr(unsafe.Pointer(&raw)), uintptr(unsafe.Pointer(&size)))
	if errno != 0 || size <= 2 {
		return ""
	}
	if raw[2] == 0 {
		return string(raw[2:size])
	}
	return unix.ByteSliceToString(raw[2:])
}

// socketFile returns the present path and the status of the file that a socket is bound to.
func socketFile(fd int) (name string, st unix.Stat_t, err error) {
	file, err := carry.OpenSocketFile(fd)
	if err != nil {
		return "", st, err
	}
	defer unix.Close(file)
	if name, err = os.Readlink(carry.OwnPath(file)); err == nil {
		err = unix.Fstat(file, &st)
	}
	return name, st, err
}

// EachBoundFile visits the paths of the sockets that are bound to a file: the one that was given to bind, and the present one.
func EachBoundFile(g *carry.Guest, visit func(holder *carry.Process, first, now string)) error {
	return g.EachSocket(isUnix, func(s *carry.Socket, fd int) error {
		if now, _, nameless := socketFile(fd); nameless == nil {
			visit(s.Process, unixName(fd), strings.TrimSuffix(now, " (deleted)"))
		}
		return nil
	})
}

// Detect also collects the renames that can be repeated.
func (u *Names) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	u.Renames = nil
	err = g.EachSocket(isUnix, func(s *carry.Socket, fd int) error {
		bound := unixName(fd)
		if _, err := unix.Getpeername(fd); bound == "" || bound[0] == 0 || err == nil && s.Type != unix.SOCK_DGRAM {
			return nil
		}
		now, st, err := socketFile(fd)
		switch {
		case err != nil, st.Nlink == 0:
		case st.Nlink == 1 && (now == bound || !path.IsAbs(bound) && strings.HasSuffix(now, "/"+path.Clean(bound))):
		case st.Nlink == 1 && path.IsAbs(bound) && (g.Locate(bound, st) != nil || u.plan(g.Locate(now, st), bound, now, st)):
		default:
			reason := fmt.Sprintf("has bound the unix socket %q, which was since moved or linked in a way that cannot be repeated", bound)
			found = append(found, s.Process.Blocker("socket", reason, "end it, or "+carry.RestartRemedy))
		}
		return err
	})
	return found, err
}

// plan notes a rename if the original path is free: CRIU deletes whatever is there.
func (u *Names) plan(p *carry.Process, from, to string, file unix.Stat_t) bool {
	if p == nil || slices.ContainsFunc(u.Renames, func(r rename) bool { return r.From == from }) {
		return false
	}
	var parent unix.Stat_t
	_ = p.At(from, func(dir int, _ string) error { return unix.Fstat(dir, &parent) })
	if _, err := p.Lstat(from); !errors.Is(err, unix.ENOENT) || parent.Dev != file.Dev {
		return false
	}
	u.Renames = append(u.Renames, rename{p.PID, from, to})
	return true
}

// Save implements [carry.Saver].
func (u *Names) Save(g *carry.Guest) error {
	err := carry.Refuse(u.Detect(g))
	if len(u.Renames) > 0 {
		g.Require(u, "renamed unix sockets")
	}
	return err
}

// Restore implements [carry.Restorer].
func (u *Names) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Renames) == 0 {
		return nil
	}
	// By the process: a tmpfs of a user namespace refuses new entries from an id that is not mapped into it.
	return inject.Run(g, func(s *inject.Session) error {
		for _, r := range u.Renames {
			t, err := s.Task(r.PID)
			if err == nil {
				err = t.Do(unix.SYS_RENAMEAT, unix.AT_FDCWD, []byte(r.From+"\x00"), unix.AT_FDCWD, []byte(r.To+"\x00"))
			}
			if err != nil {
				return fmt.Errorf("rename %q to %q: %w", r.From, r.To, err)
			}
		}
		return nil
	})
}

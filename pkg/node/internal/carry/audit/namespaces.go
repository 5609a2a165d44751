package audit

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	nsthread "github.com/vzcluster/vzcluster/pkg/node/thread"
)

// readNamespaces records which namespaces a thread is in, and the content of those in which it is the first.
func (r *reader) readNamespaces(t thread) error {
	if t.zombie {
		return nil
	}
	entries, err := os.ReadDir(t.path("ns"))
	if err != nil {
		return err
	}
	s := r.subject(t.name)
	for _, e := range entries {
		field := "ns/" + e.Name()
		link, err := os.Readlink(t.path(field))
		if err != nil {
			s.result(field, nil, err)
			continue
		}
		name := t.name + " " + field
		s.set(field, r.name(link, name))
		if s[field] == name && (e.Name() == "ipc" || e.Name() == "uts") {
			if err := inside(t.path(field), func() error { return r.readNamespace(e.Name(), name) }); err != nil {
				return err
			}
		}
	}
	return r.readMounts(t, s["ns/mnt"])
}

func inside(namespace string, f func() error) error {
	ns, err := os.Open(namespace)
	if err != nil {
		return err
	}
	defer ns.Close()
	return nsthread.Do(func() error {
		if err := unix.Setns(int(ns.Fd()), 0); err != nil {
			return os.NewSyscallError("setns", err)
		}
		return f()
	})
}

var namespaceSettings = map[string][]string{
	"uts": {"kernel/hostname", "kernel/domainname"},
	"ipc": {"kernel/msg*", "kernel/sem*", "kernel/shm*", "fs/mqueue/*"},
}

func (r *reader) readNamespace(kind, name string) error {
	s := r.subject(name)
	for _, pattern := range namespaceSettings[kind] {
		files, _ := filepath.Glob("/proc/sys/" + pattern) // the patterns are well-formed
		for _, file := range files {
			text, err := proc.ReadFile(file)
			s.result(strings.TrimPrefix(file, "/proc/"), squeeze(text), err)
		}
	}
	if kind != "ipc" {
		return nil
	}
	for _, table := range []string{"shm", "sem", "msg"} {
		if err := r.readSysV(table, name); err != nil {
			return err
		}
	}
	return nil
}

// readSysV reads a table whose first line names the columns, and whose second column is the id.
func (r *reader) readSysV(table, namespace string) error {
	text, err := proc.ReadFile("/proc/sysvipc/" + table)
	if err != nil {
		return err
	}
	head, rows, _ := strings.Cut(text, "\n")
	columns := strings.Fields(head)
	for row := range strings.Lines(rows) {
		values := strings.Fields(row)
		if len(values) != len(columns) || len(values) < 4 {
			return fmt.Errorf("/proc/sysvipc/%s has a row that does not fit its head: %q", table, row)
		}
		s := r.subject(namespace + " " + table + " " + values[1])
		for i, column := range columns {
			s.set("sysvipc/"+column, values[i])
		}
		var id, count int
		if _, err := fmt.Sscan(values[1]+" "+values[3], &id, &count); err == nil && table == "sem" && count > 0 {
			const getAll = 13
			all := make([]uint16, count)
			_, _, errno := unix.Syscall6(unix.SYS_SEMCTL, uintptr(id), 0, getAll, uintptr(unsafe.Pointer(&all[0])), 0, 0)
			s.result("semctl/GETALL", all, failure(errno))
		}
	}
	return nil
}

// Package proc reads what /proc says of a process: status, stat, maps and smaps.
//
// Much of it is read while a container is frozen, so it parses no more than the caller asks for. prometheus/procfs parses every field, and
// has no smaps by mapping.
package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ReadFile reads a file of /proc, with half the system calls of [os.ReadFile].
func ReadFile(path string) (string, error) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return "", &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(fd)
	var buf [4096]byte
	var all strings.Builder
	for {
		n, err := unix.Read(fd, buf[:])
		switch {
		case err == unix.EINTR:
		case err != nil:
			return "", &os.PathError{Op: "read", Path: path, Err: err}
		case n == 0:
			return all.String(), nil
		default:
			all.Write(buf[:n])
		}
	}
}

// Read reads a file of a process or thread.
func Read(pid int, name string) (string, error) {
	return ReadFile("/proc/" + strconv.Itoa(pid) + "/" + name)
}

// Field returns the value of a "name: value" line, as in status, smaps and fdinfo.
func Field(text, name string) string {
	for line := range strings.Lines(text) {
		if v, ok := strings.CutPrefix(line, name); ok && strings.HasPrefix(v, ":") {
			return strings.TrimSpace(v[1:])
		}
	}
	return ""
}

// Bytes adds up fields with values such as "12 kB".
func Bytes(text string, names ...string) (sum uint64) {
	for _, name := range names {
		n, _ := strconv.ParseUint(strings.TrimSuffix(Field(text, name), " kB"), 10, 64)
		sum += n << 10
	}
	return sum
}

// Mask returns a field that is a set of signals or capabilities.
func Mask(status, name string) uint64 {
	m, _ := strconv.ParseUint(Field(status, name), 16, 64)
	return m
}

// IDs returns a thread's id in each of its pid namespaces, the outermost first.
func IDs(status string) (ids []int) {
	for f := range strings.FieldsSeq(Field(status, "NSpid")) {
		id, _ := strconv.Atoi(f)
		ids = append(ids, id)
	}
	return ids
}

// Stat is a part of /proc/PID/stat.
type Stat struct {
	State           string // R, S, D, Z and so on
	Parent, Session int
	Start           uint64 // in clock ticks since boot
	CPU             int    // where it last ran
	// Group is its process group, and Foreground that of its controlling terminal.
	Group, Foreground int
}

// ReadStat reads the stat of a process or thread.
func ReadStat(pid int) (Stat, error) {
	text, err := Read(pid, "task/"+strconv.Itoa(pid)+"/stat") // the process's own adds up all threads
	if err != nil {
		return Stat{}, err
	}
	return parseStat(text)
}

func parseStat(text string) (Stat, error) {
	f := strings.Fields(text[strings.LastIndexByte(text, ')')+1:]) // the name before it may hold anything
	if len(f) < 37 {
		return Stat{}, fmt.Errorf("unreadable stat %q", text)
	}
	number := func(i int) int { n, _ := strconv.Atoi(f[i]); return n }
	return Stat{f[0], number(1), number(3), uint64(number(19)), number(36), number(2), number(5)}, nil
}

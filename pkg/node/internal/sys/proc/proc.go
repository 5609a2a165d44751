// Package proc reads what /proc says of a process: status, stat, maps and smaps.
//
// Much of it is read while a container is frozen, so it parses no more than the caller asks for. prometheus/procfs parses every field, and
// has no smaps by mapping.
package proc

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// ReadFile reads a file of /proc, with half the system calls of [os.ReadFile].
func ReadFile(path string) (text string, err error) {
	err = quick.Read(path, func(b []byte) error { text = string(b); return nil })
	return text, err
}

// Read reads a file of a process or thread.
func Read(pid int, name string) (string, error) {
	return ReadFile("/proc/" + strconv.Itoa(pid) + "/" + name)
}

// Threads lists those of a process; none if it has exited.
func Threads(pid int) (tids []int) {
	names, _ := quick.Names("/proc/" + strconv.Itoa(pid) + "/task")
	slices.Sort(names)
	for _, name := range names {
		if tid, err := strconv.Atoi(name); err == nil {
			tids = append(tids, tid)
		}
	}
	return tids
}

// Field returns the value of a "name: value" line, as in status, smaps and fdinfo.
func Field(text, name string) string {
	for at := 0; at < len(text); at++ {
		i := strings.Index(text[at:], name)
		if i < 0 {
			break
		}
		at += i
		if rest, ok := strings.CutPrefix(text[at+len(name):], ":"); ok && (at == 0 || text[at-1] == '\n') {
			value, _, _ := strings.Cut(rest, "\n")
			return strings.TrimSpace(value)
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

// Runnable tells whether a thread is on a CPU or waits for one. One that has ended is not.
func Runnable(tid int) bool {
	stat, _ := ReadStat(tid)
	return stat.State == "R"
}

func parseStat(text string) (Stat, error) {
	f := strings.Fields(text[strings.LastIndexByte(text, ')')+1:]) // the name before it may hold anything
	if len(f) < 37 {
		return Stat{}, fmt.Errorf("unreadable stat %q", text)
	}
	number := func(i int) int { n, _ := strconv.Atoi(f[i]); return n }
	return Stat{f[0], number(1), number(3), uint64(number(19)), number(36), number(2), number(5)}, nil
}

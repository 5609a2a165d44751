package audit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// reader collects the facts of one container. It visits them in the same order on both hosts, so an object whose id belongs to the host
// can be named after the first subject that has it.
type reader struct {
	guest *carry.Guest
	host  Host
	facts Facts

	ids      map[int]int    // of threads: the container's by the host's
	depth    int            // of the container's pid namespace
	names    map[any]string // see name
	mapped   map[[3]string]inode
	shared   map[int][]holder
	mounts   map[string]string // names by mount id
	provided []mount           // see Host.Provided
	binds    []cluster.Bind
	bound    map[string]bool // the ids of the mounts that show a part of those
	later    []func()        // what refers to objects that may not have their names yet
}

func newReader(g *carry.Guest, host Host) *reader {
	if host.CPUs == "" {
		online, _ := proc.ReadFile("/sys/devices/system/cpu/online") // else lists are compared as they are
		host.CPUs = strings.TrimSpace(online)
	}
	r := &reader{guest: g, host: host, facts: Facts{}, names: map[any]string{}, shared: map[int][]holder{}, mounts: map[string]string{}}
	r.mapped, r.bound = map[[3]string]inode{}, map[string]bool{}
	return r
}

// read marks the files in binds. Only the target does that: an earlier agent would take the source's marks for differences.
func read(g *carry.Guest, host Host, binds []cluster.Bind) (Facts, Usual, error) {
	r := newReader(g, host)
	r.binds = binds
	threads, err := r.findThreads()
	if err != nil {
		return nil, Usual{}, err
	}
	for _, step := range []func(thread) error{r.readNamespaces, r.readThread} {
		for _, t := range threads {
			if err := step(t); err != nil {
				return nil, Usual{}, fmt.Errorf("%s: %w", t.name, err)
			}
		}
	}
	for _, f := range r.later {
		f()
	}
	return r.facts, r.readUsual(), nil
}

// subject is the fields of one thing.
type subject map[string]string

func (r *reader) subject(name string) subject {
	if r.facts[name] == nil {
		r.facts[name] = map[string]string{}
	}
	return r.facts[name]
}

// set records a field, unless it may always differ.
func (s subject) set(field string, value any) {
	if ignored(field) {
		return
	}
	if text, ok := value.(string); ok {
		s[field] = text
	} else {
		s[field] = fmt.Sprint(value)
	}
}

// result records what a call has returned. Its failure is a fact like any other.
func (s subject) result(field string, value any, err error) {
	var errno unix.Errno
	if errors.As(err, &errno) {
		value = unix.ErrnoName(errno)
	} else if err != nil {
		value = err.Error()
	}
	s.set(field, value)
}

// lines records a file of /proc. A line "key: value" is a field of its own; other lines make up the field that is named after the file.
func (s subject) lines(file, text string) {
	var rest []string
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(line, ":"); ok && key != "" && len(key) < 64 && !strings.ContainsAny(key, " /\x00") {
			s.add(file+"/"+key, squeeze(value))
		} else {
			rest = append(rest, squeeze(line))
		}
	}
	if rest != nil {
		s.set(file, strings.Join(rest, ", "))
	}
}

// add is set for a field that may come more than once.
func (s subject) add(field, value string) {
	if before, ok := s[field]; ok {
		value = before + ", " + value
	}
	s.set(field, value)
}

func squeeze(text string) string { return strings.Join(strings.Fields(text), " ") }

// name returns the name of an object, which is that of the first subject that has it.
func (r *reader) name(object any, subject string) string {
	if _, ok := r.names[object]; !ok {
		r.names[object] = subject
	}
	return r.names[object]
}

// inode is a key for [reader.name].
type inode struct{ dev, ino uint64 }

// id translates a pid or thread id of the host.
func (r *reader) id(host string) string {
	n, err := strconv.Atoi(host)
	if err != nil || n <= 0 {
		return host
	}
	if id, ok := r.ids[n]; ok {
		return strconv.Itoa(id)
	}
	return outside
}

// outside stands for a process that has exited, or is none of the container's.
const outside = "outside"

// Kinds of kernel objects, from linux/kcmp.h.
const (
	kcmpFile = iota
	kcmpVM
	kcmpFiles
	kcmpFS
	kcmpSighand
	kcmpIO
	kcmpSysVSem
)

// holder has a kernel object: a thread, or for kcmpFile one of its descriptors.
type holder struct {
	tid, fd int
	name    string
}

func kcmp(kind int, a, b holder) (order int, err error) {
	n, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(a.tid), uintptr(b.tid), uintptr(kind), uintptr(a.fd), uintptr(b.fd), 0)
	if errno != 0 {
		return 0, fmt.Errorf("kcmp: %w", errno)
	}
	return [...]int{0, -1, 1, 1}[n], nil
}

// firstHolder returns the name of the first holder of the object that h has.
func (r *reader) firstHolder(kind int, h holder) (_ string, failed error) {
	i, found := slices.BinarySearchFunc(r.shared[kind], h, func(a, b holder) int {
		order, err := kcmp(kind, a, b)
		failed = cmp.Or(failed, err)
		return order
	})
	if !found {
		r.shared[kind] = slices.Insert(r.shared[kind], i, h)
	}
	return r.shared[kind][i].name, failed
}

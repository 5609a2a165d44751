package audit

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Usual is what a host gives to objects whose settings nobody has changed. An agent of 8d99bff0 or earlier does not send it.
type Usual struct {
	Kernel string
	New    Facts  // by [kindOf]
	Nodes  string // the list of its NUMA nodes
}

const ofThreads, ofMappings = "thread", "mapping"

var socketKind = []string{"getsockopt/SO_DOMAIN", "getsockopt/SO_TYPE", "getsockopt/SOL_SOCKET " + strconv.Itoa(unix.SO_PROTOCOL)}

// kindOf names the objects that a subject is like; empty: none is at hand.
func kindOf(fields map[string]string) string {
	switch {
	case fields["stat/state"] != "":
		return ofThreads
	case fields["smaps/permissions"] != "":
		return ofMappings
	case fields[socketKind[0]] != "":
		return fmt.Sprint("socket ", socketNumbers(fields))
	}
	return ""
}

func socketNumbers(fields map[string]string) (numbers [3]int) {
	for i, field := range socketKind {
		numbers[i], _ = strconv.Atoi(fields[field]) // 0 is recorded as none
	}
	return numbers
}

// readUsual reads the agent's own thread and first mapping, and a new socket of each kind that the container has. What it cannot read
// excuses no difference.
func (r *reader) readUsual() Usual {
	var uts unix.Utsname
	_ = unix.Uname(&uts) // fails only for a bad pointer
	own := newReader(r.guest, r.host)
	own.depth = 1
	self := thread{host: os.Getpid(), leader: os.Getpid(), name: ofThreads}
	askAbout(own.subject(ofThreads), self)
	if own.readDirectory(own.subject(ofThreads), self, "") != nil {
		delete(own.facts, ofThreads)
	}
	if m := firstMapping(); m.End != 0 {
		own.facts[ofMappings] = own.mapping(self, m, ofMappings)
	}
	for _, fields := range r.facts {
		if kind := kindOf(fields); strings.HasPrefix(kind, "socket") && own.facts[kind] == nil {
			n := socketNumbers(fields)
			if fd, err := r.guest.Socket(n[0], n[1], n[2]); err == nil {
				own.readSocket(own.subject(kind), fd)
				unix.Close(fd)
			}
		}
	}
	nodes, _ := proc.ReadFile("/sys/devices/system/node/online") // a kernel without NUMA has none
	return Usual{unix.ByteSliceToString(uts.Release[:]), own.facts, nodes}
}

var firstMapping = sync.OnceValue(func() proc.Mapping {
	if all, err := proc.Smaps(os.Getpid()); err == nil {
		for m := range all {
			m.Permissions, m.Details, m.Path, m.Inode = strings.Clone(m.Permissions), strings.Clone(m.Details), "", "0"
			return m
		}
	}
	return proc.Mapping{}
})

// hostsDefault tells whether the field has, on each host, the value of a new object there.
func hostsDefault(d difference) bool {
	before, after := d.usual[0].New[kindOf(d.source)], d.usual[1].New[kindOf(d.source)]
	return before != nil && after != nil && d.was == valueOf(before, d.field) && d.is == valueOf(after, d.field)
}

func otherKernel(d difference) bool {
	return d.usual[0].Kernel != "" && d.usual[0].Kernel != d.usual[1].Kernel
}

func otherNodes(d difference) bool {
	return d.usual[0].Kernel != "" && d.usual[0].Nodes != d.usual[1].Nodes
}

// oneKernelShows accepts a field that one host's kernel lacks, while it is untouched on the other. A value that was set has been lost, or made up.
func oneKernelShows(d difference) bool {
	return otherKernel(d) && (added(d) || removed(d)) && hostsDefault(d)
}

// newLine accepts a line of fdinfo that the source has for no descriptor. There is no new object to compare with, and nothing was lost.
func newLine(d difference) bool {
	if !otherKernel(d) || !added(d) {
		return false
	}
	for _, fields := range d.subjects {
		if _, ok := fields[d.field]; ok {
			return false
		}
	}
	return true
}

// notPerThread tells whether one of the hosts leaves no choice of a speculation control.
func notPerThread(d difference) bool {
	chosen := func(value string) bool {
		return strings.HasPrefix(value, "thread") || strings.HasPrefix(value, "conditional")
	}
	return !chosen(d.was) || !chosen(d.is)
}

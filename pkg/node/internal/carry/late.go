package carry

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// A blocker may appear between the last check and the freeze. A whole check under each freeze would lengthen all of them, so only the units
// that judge processes and their descriptors look again, and only if the container has others than those that they have found in order.

// member is a descriptor of a process or, with the number -1, its tracer and threads. A sleeper is one member.
type member struct {
	host, fd int
	what     string
}

// outline lists the members of the snapshot; nil if it cannot.
func outline(g *Guest) map[member]bool {
	all, err := g.Processes()
	if err != nil {
		return nil
	}
	members := map[member]bool{}
	for _, p := range all {
		if p.asleep != nil {
			members[memberOf(File{Process: p})] = true
			continue
		}
		members[member{p.Host, -1, fmt.Sprint(proc.Field(p.Status, "TracerPid"), g.Threads(p))}] = true
		for _, f := range p.Files {
			members[member{p.Host, f.FD, f.Link}] = true
		}
	}
	return members
}

// Threads is a snapshot of the threads of a process, by their ids on this host.
func (g *Guest) Threads(p *Process) []int {
	if p.asleep != nil {
		return p.asleep.Threads
	}
	if proc.Field(p.Status, "Threads") == "1" {
		return []int{p.Host}
	}
	type key int
	tids, _ := Snapshot(g, key(p.Host), func() ([]int, error) { return proc.Threads(p.Host), nil })
	return tids
}

// Checked tells a [Detector] that looks again at the freeze that the last check has found a descriptor in order. One whose work for each is long skips it.
func (g *Guest) Checked(f File) bool {
	return g.late && g.cleared[memberOf(f)]
}

func memberOf(f File) member {
	if f.Process.asleep != nil {
		return member{f.Process.Host, -1, "asleep"}
	}
	return member{f.Process.Host, f.FD, f.Link}
}

// Unchecked is [While] for a [Detector]. When that looks again at the freeze, it leaves out the sleepers that the last check has found in order.
func (g *Guest) Unchecked(all []*Process) iter.Seq[*Process] {
	if g.late {
		all = slices.DeleteFunc(slices.Clone(all), func(p *Process) bool { return p.asleep != nil && g.Checked(File{Process: p}) })
	}
	return While(g, all)
}

// doubt forgets the check of a file that sends signals, as a watched directory does, and of a pipe in packet mode: it may have become so since.
func (g *Guest) doubt(f File) error {
	pipe := strings.HasPrefix(f.Link, "pipe:")
	if !pipe && (!strings.HasPrefix(f.Link, "/") || f.Link == "/dev/null") {
		return nil
	}
	state, err := f.State()
	if state.Signals || state.Flags&unix.O_ASYNC != 0 || pipe && state.Flags&unix.O_DIRECT != 0 {
		delete(g.cleared, memberOf(f))
	}
	return err
}

// obstacles takes a new snapshot, and lists what is in the way of a dump.
func (s *Source) obstacles() (cluster.Blockers, error) {
	g := s.guest
	found, err := busy(g, s.units)
	if err != nil || len(found) > 0 {
		return found, err
	}
	if err := g.EachFile("", g.doubt); err != nil && g.cleared != nil { // else nothing counts as checked
		return nil, err
	}
	now := outline(g)
	changed := len(now) != len(g.cleared)
	for m := range now {
		changed = changed || !g.cleared[m]
	}
	if !changed {
		return nil, nil
	}
	g.late = true
	defer func() { g.late = false }()
	return detect(g, s.again)
}

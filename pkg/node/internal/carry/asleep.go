package carry

import (
	"os"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// A process that was dumped ahead and has not run since is read once, before the freeze. See package asleep.

// Remember calls load only once for a sleeper, so a unit that wants it under the freeze has it called in its Detect or Arm. load must read nothing that
// others can change unnoticed: see kernel.Portrait.
func Remember[T any](p *Process, key any, load func() T) T {
	v, _ := asleep.Remember(p.asleep, key, func() (T, error) { return load(), nil })
	return v
}

// EachSleeper visits those of [Guest.Processes].
func (g *Guest) EachSleeper(visit func(*Process)) error {
	all, err := g.Processes()
	for p := range While(g, all) {
		if p.Asleep() {
			visit(p)
		}
	}
	return err
}

// Asleep tells whether it is a sleeper. Such a one has no signal pending, and is in no call that a freeze would harm.
func (p *Process) Asleep() bool { return p.asleep != nil }

// Childless is false if that is unknown.
func (p *Process) Childless() bool { return p.asleep != nil && p.asleep.Childless.Load() }

// Namespace reads its link of a kind.
func (p *Process) Namespace(kind string) (string, error) {
	type key string
	return asleep.Remember(p.asleep, key(kind), func() (string, error) { return os.Readlink(p.Proc("ns/" + kind)) })
}

// MayShareFiles is false for a sleeper without shared mappings.
func (p *Process) MayShareFiles() bool { return p.asleep == nil || p.asleep.Shares }

func (p *Process) readStatus() (err error) {
	type key struct{}
	p.Status, err = asleep.Remember(p.asleep, key{}, func() (string, error) { return proc.ReadFile(p.Proc("status")) })
	return err
}

// sleepers returns those among some processes, and the pids of the others. It reads the name of each file once. While the container runs it leaves
// out those that might wake up and close a file with locks.
func (g *Guest) sleepers(pids []int) (all []*Process, others []int) {
	links := map[[2]uint64]string{}
	for _, pid := range pids {
		z := asleep.Of(pid)
		if z != nil && g.Running() && z.HasFiles() {
			z = nil
		}
		if p := sleeper(z, links); p != nil {
			all = append(all, p)
		} else {
			others = append(others, pid)
		}
	}
	return all, others
}

// sleeper returns nil for one that has to be read as usual.
func sleeper(z *asleep.Process, links map[[2]uint64]string) *Process {
	if z == nil {
		return nil
	}
	p := &Process{Host: z.Host, PID: z.ID, Files: make([]File, len(z.Files)), pidfd: -1, asleep: z}
	if p.readStatus() != nil {
		return nil
	}
	for i, f := range z.Files {
		link, known := links[f.Place]
		if !strings.HasPrefix(f.Link, "/") {
			link = f.Link
		} else if !known {
			var err error
			if link, err = os.Readlink(p.Proc("fd/" + strconv.Itoa(f.FD))); err != nil || len(link) > MaxPath {
				return nil
			}
			links[f.Place] = link
		}
		p.Files[i] = File{Process: p, FD: f.FD, Link: link, idle: f.Stateless}
	}
	return p
}

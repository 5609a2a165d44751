package checkpoint

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// dumpable is the unit that finds the processes which CRIU or the target's image check would refuse.
type dumpable struct{ sessions func(ctid string) int }

func (*dumpable) Name() string { return "tasks" }

// Inventory lists the processes.
func (*dumpable) Inventory(g *carry.Guest) (lines []string, err error) {
	all, err := g.Processes()
	for _, p := range all {
		lines = append(lines, fmt.Sprintf("process %d with %s thread(s)", p.PID, proc.Field(p.Status, "Threads")))
	}
	return lines, err
}

// Busy finds processes whose limits leave no room for the code that CRIU injects, which takes a memfd and a few descriptors.
// sshd sets such limits until a client has logged in.
func (*dumpable) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := g.Processes()
	highest := highestDescriptor()
	for _, p := range all {
		if n := len(p.Files); n > 0 && p.Files[n-1].FD > highest {
			found = append(found, p.Blocker("limits", fmt.Sprintf("has a descriptor above number %d, which leaves CRIU no room for its own", highest),
				"try again later, raise the agents' limit on open files, or "+carry.RestartRemedy))
		}
		type key struct{}
		if carry.Remember(p, key{}, func() bool { return tooLimited(p.Host, len(p.Files)) }) {
			found = append(found, p.Blocker("limits", "has a limit on open files or file size that is too low for a dump", "try again later, or raise the limit"))
		}
	}
	return found, err
}

// tooLimited judges a process with so many open descriptors.
func tooLimited(pid, open int) bool {
	const spareDescriptors, memfdSize = 4, 256 << 10
	var files, size unix.Rlimit
	if unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &files) != nil || unix.Prlimit(pid, unix.RLIMIT_FSIZE, nil, &size) != nil {
		return false // it has exited, or Detect reports it
	}
	return files.Cur < uint64(open+spareDescriptors) || size.Cur < memfdSize
}

// highestDescriptor is the last number that a restored process may have. CRIU keeps its own descriptors above that, below a multiple of 128 within
// the limit that it inherits from the agent: 16 for each process that shares the table, and as many in reserve.
func highestDescriptor() int {
	const room = 128
	var files unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &files) // it cannot fail
	return int(min(files.Max, math.MaxInt32))&^127 - room
}

func (u *dumpable) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	sessions := u.sessions(g.Container.CTID)
	if sessions > 0 {
		found = append(found, g.Stable(cluster.Blocker{
			Code: cluster.BlockerSession, Reason: fmt.Sprintf("%d exec session(s) open in the container", sessions), Remedy: "end them first",
		}))
	}
	all, err := g.Processes()
	if err != nil {
		return nil, err
	}
	hosts, err := g.Pids()
	if err != nil {
		return nil, err
	}
	for p := range g.Unchecked(all) {
		parent, _ := strconv.Atoi(proc.Field(p.Status, "PPid"))
		if sessions == 0 && p.Host != g.Init && !slices.Contains(hosts, parent) {
			found = append(found, p.Blocker("process", "was started from outside", "end it"))
		}
		found = append(found, checkProcess(p, hosts)...)
	}
	return found, nil
}

// checkProcess tells why a process cannot be dumped. hosts are the pids of the container on this host.
func checkProcess(p *carry.Process, hosts []int) (found []cluster.Blocker) {
	const remedy = "end it, or " + carry.RestartRemedy
	if tracer, _ := strconv.Atoi(proc.Field(p.Status, "TracerPid")); slices.Contains(hosts, tracer) {
		found = append(found, p.Blocker("process", "is being traced", "detach the debugger"))
	}
	if err := unix.Prlimit(p.Host, unix.RLIMIT_CPU, nil, new(unix.Rlimit)); err == unix.EPERM {
		found = append(found, p.Blocker("host", "has resource limits that the agent may not read", "give the agent CAP_SYS_RESOURCE, or "+carry.RestartRemedy))
	}
	if strings.HasPrefix(proc.Field(p.Status, "State"), "Z") {
		found = append(found, p.Blocker("process", "keeps running after its main thread has exited", remedy))
	}
	return append(found, checkPaths(p)...)
}

// checkPaths finds a process that uses a file whose path CRIU cannot read or open.
func checkPaths(p *carry.Process) []cluster.Blocker {
	tooLong := p.LongPaths
	for _, link := range []string{"cwd", "root", "exe"} {
		text, err := os.Readlink(p.Proc(link))
		tooLong = tooLong || len(text) > carry.MaxPath || errors.Is(err, unix.ENAMETOOLONG)
	}
	if !tooLong {
		return nil
	}
	return []cluster.Blocker{p.Blocker("path", "uses a file or directory whose path has more than 4000 bytes", "end it, or "+carry.RestartRemedy)}
}

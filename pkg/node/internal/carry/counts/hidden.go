package counts

import (
	"cmp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/kernel"
)

type pipe struct {
	carry.Ref
	inode uint64
}

func pipeInode(link string) uint64 {
	n, _ := strconv.ParseUint(strings.Trim(link, "pipe:[]"), 10, 64) // the kernel prints a number
	return n
}

// sharedFilters is by how much cheaper a thread's filters are if its whole process has them: they are read, but not compiled again.
const sharedFilters = 64

// hidden counts what a running container does not show: the length of its seccomp filters, and what is in its pipes.
func (t *tally) hidden() error {
	var namespace unix.Stat_t
	if t.Of(census.Filters)+len(t.pipes) == 0 || unix.Stat(t.g.Proc("ns/pid"), &namespace) != nil {
		return nil
	}
	tasks, err := kernel.TasksIn(uint32(namespace.Ino))
	if err != nil {
		return nil // without BPF and BTF only the numbers of filters and pipes bound them
	}
	for _, p := range t.pipes {
		if err := cmp.Or(t.g.Err(), t.Add(census.Piped, tasks.PipeBytes(p.PID, p.FD, p.inode))); err != nil {
			return err
		}
	}
	return tasks.FilterLengths(func(threads []int, alike bool) error {
		sum := threads[0]
		for _, n := range threads[1:] {
			if alike {
				n /= sharedFilters
			}
			sum += n
		}
		return t.Add(census.Instructions, sum)
	})
}

package counts

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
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
	sizes := 0
	for _, p := range t.pipes {
		size, held := tasks.Pipe(p.PID, p.FD, p.inode)
		if err := cmp.Or(t.g.Err(), t.Add(census.Piped, held)); err != nil {
			return err
		}
		sizes += size
	}
	if err := t.allowedForOneUser(sizes); err != nil {
		return err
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

// allowedForOneUser refuses pipes that CRIU could not make again: it makes all as the container's root. The target is taken to allow as much.
func (t *tally) allowedForOneUser(sizes int) error {
	for _, name := range []string{"pipe-user-pages-soft", "pipe-user-pages-hard"} {
		text, _ := proc.ReadFile("/proc/sys/fs/" + name) // else there is no limit, as with 0
		pages, _ := strconv.Atoi(strings.TrimSpace(text))
		if most := pages * os.Getpagesize(); most > 0 && sizes > most && !t.g.Container.Spec.Privileged {
			return cluster.Blockers{{Code: "descriptor", Reason: fmt.Sprintf("the sizes of its pipes add up to more than the %d MiB that one user may have", most>>20),
				Remedy: "raise fs." + name + " on both nodes, or " + carry.RestartRemedy}}
		}
	}
	return nil
}

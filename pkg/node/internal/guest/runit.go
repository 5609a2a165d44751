package guest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// runit is the init of Void, and of Debian's package runit-init.
type runit struct{ program }

func (runit) Examine(root *guestfs.Root, _ []string) (Needs, error) {
	return Needs{Terminal: len(root.Glob("/etc/runit/runsvdir/default/*getty-console")) > 0}, nil
}

// Halt leaves it to runit-init: SIGCONT counts only together with a file, whose place differs between distributions.
func (runit) Halt(ctx context.Context, p Process) bool {
	p.await(ctx, 50*time.Millisecond, func() bool { return !inStageOne(p.Pid) }) // that stage discards the request
	return slices.ContainsFunc([]string{"runit-init", "/sbin/init"}, func(name string) bool {
		code, err := p.Run(ctx, name, "0")
		return err == nil && code == 0
	})
}

func inStageOne(pid int) bool {
	children, _ := proc.Read(pid, fmt.Sprintf("task/%d/children", pid)) // it has ended
	return slices.ContainsFunc(strings.Fields(children), func(child string) bool {
		n, _ := strconv.Atoi(child)
		args, _ := proc.Read(n, "cmdline")
		return slices.Contains(strings.Split(args, "\x00"), "/etc/runit/1")
	})
}

package ipc

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Count implements [carry.Counter], for the container's own namespace too.
func (*Nested) Count(g *carry.Guest, c *census.Counts) error {
	if err := countSystemV(g, c); err != nil {
		return err
	}
	_, queues, err := listQueues(g)
	if err = cmp.Or(err, c.Add(census.IPCObjects, len(queues))); err != nil {
		return err
	}
	return eachNested(g, func(inside *carry.Guest, _ []*carry.Process) error { return cmp.Or(g.Err(), countSystemV(inside, c)) })
}

func countSystemV(g *carry.Guest, c *census.Counts) error {
	return g.Inside(func() error {
		for _, kind := range []string{"shm", "sem", "msg"} {
			table, _ := proc.ReadFile("/proc/sysvipc/" + kind) // of at most 32,768 lines; none without System V IPC
			_, table, _ = strings.Cut(table, "\n")
			for line := range strings.Lines(table) {
				messages := 0
				if fields := strings.Fields(line); kind == "msg" && len(fields) > 4 {
					messages, _ = strconv.Atoi(fields[4]) // the kernel prints a number
				}
				if err := cmp.Or(c.Add(census.IPCObjects, 1), c.Add(census.Messages, messages)); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

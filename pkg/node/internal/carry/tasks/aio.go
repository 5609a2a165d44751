package tasks

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// CRIU restores the ring of a context of asynchronous I/O, but no request: one that ends after the dump would never end on the target.

// diskPatience is how long the requests of a frozen container may take.
const diskPatience = 5 * time.Second

const whenEnded = "try again when that has ended, or " + carry.RestartRemedy

// mayHaveRequests spares most hosts a look at their tasks during the downtime.
func mayHaveRequests() bool {
	events, err := proc.ReadFile("/proc/sys/fs/aio-nr")
	return err == nil && events != "0\n"
}

// polling finds requests that need not end by themselves.
func polling(g *carry.Guest, all []*carry.Process) (found []cluster.Blocker) {
	if !mayHaveRequests() {
		return nil
	}
	for p := range carry.While(g, all) {
		if _, polls := g.Tasks().Requests(p.PID); polls {
			found = append(found, p.Blocker("process", "waits for an event with asynchronous I/O (IOCB_CMD_POLL)", whenEnded))
		}
	}
	return found
}

// Frozen implements [carry.Freezer]. It waits for the other requests here, since a database may never be without one while it runs.
func (*Kinds) Frozen(g *carry.Guest) error {
	if !mayHaveRequests() {
		return nil
	}
	all, err := g.Processes()
	start := time.Now()
	for p := range carry.While(g, all) {
		for g.Err() == nil {
			if count, _ := g.Tasks().Requests(p.PID); count == 0 {
				break
			} else if time.Since(start) > diskPatience {
				return cluster.Blockers{passing(p.Blocker("process", "has asynchronous I/O that does not end", whenEnded))}
			}
			time.Sleep(100*time.Microsecond + time.Since(start)/20)
		}
	}
	return err
}

package events

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func oomKills(old, next store.Table[cluster.Container]) (out []cluster.Event) {
	put, _ := next.Since(old)
	for _, c := range put {
		if c.OOMKills == 0 {
			continue
		}
		if before, ok := old.Get(c.CTID); ok && c.OOMKills > before.OOMKills {
			out = append(out, cluster.Event{Index: uint64(next.Rev(c.CTID)), Time: c.Changed.UTC(), Object: "container/" + c.CTID,
				What: "oom-kill on " + c.Node, Why: fmt.Sprintf("out of memory: the kernel killed %d process(es)", c.OOMKills-before.OOMKills)})
		}
	}
	return out
}

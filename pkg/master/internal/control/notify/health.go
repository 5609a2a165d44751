package notify

import (
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func unhealthyGuests(st *store.State) (all []cause) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return !c.Unhealthy.At.IsZero() }) {
		u := c.Unhealthy
		detail := "Migration " + u.Migration + ": " + u.Detail
		if u.Job != "" {
			detail += ". 'job show " + u.Job + "' says whether its job has paused, and how to go on"
		}
		if strings.HasPrefix(u.Job, "plan/") {
			detail += "; 'rebalance status' says the same of automatic rebalancing"
		}
		all = append(all, event(cluster.TopicUnhealthy, "container/"+c.CTID, u.At, detail,
			"Container %s is unhealthy after its move from %s to %s", record.Label(c), u.From, u.To))
	}
	return all
}

package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	// failoverTime is how long after a node has gone offline its containers may still be on their way to others.
	failoverTime = time.Minute
	// crashAge is how long a crash is a cause. After that its deliveries can go.
	crashAge = giveUp
	// maxNamed is how many containers a title names.
	maxNamed = 5
)

func condition(topic cluster.Topic, object string, now time.Time, detail, format string, args ...any) cause {
	c := event(topic, object, now, detail, format, args...)
	c.lasting = true
	return c
}

// offlineNodes has two causes for a node, however many containers it has: that it is offline, and later, what has not failed over.
func offlineNodes(st *store.State, now time.Time) (all []cause) {
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.State == cluster.NodeOffline }) {
		var down []cluster.Container
		for c := range st.ContainersOn(n.Name) {
			if record.Stranded(st, c, n, now) != "" {
				down = append(down, c)
			}
		}
		if n.Maintenance.State != cluster.NodeDrained && n.BootID != "" { // a new node is offline until its first report
			detail := fmt.Sprintf("Its lease is over. %d container(s) should run there.", len(down))
			if n.Parked {
				detail += " Its agent was stopped cleanly, or failover was disarmed."
			}
			all = append(all, condition(cluster.TopicNodeOffline, "node/"+n.Name, now, detail, "Node %s is offline", n.Name))
		}
		if len(down) > 0 {
			all = append(all, stranded(st, n, down, now))
		}
	}
	return all
}

// stranded names the containers with high availability first, and each reason once.
func stranded(st *store.State, n cluster.Node, down []cluster.Container, now time.Time) cause {
	rank := func(c cluster.Container) int {
		if c.Spec.HA {
			return c.Spec.HAPriority
		}
		return -1
	}
	slices.SortStableFunc(down, func(a, b cluster.Container) int { return cmp.Compare(rank(b), rank(a)) })
	var names, reasons []string
	byReason := map[string][]string{}
	for _, c := range down {
		why := record.Stranded(st, c, n, now)
		if byReason[why] == nil {
			reasons = append(reasons, why)
		}
		names, byReason[why] = append(names, record.Label(c)), append(byReason[why], record.Label(c))
	}
	for i, why := range reasons {
		reasons[i] = strings.Join(byReason[why], ", ") + ": " + why + "."
	}
	if len(names) > maxNamed {
		names = append(names[:maxNamed], "...")
	}
	one := condition(cluster.TopicContainerDown, "node/"+n.Name, now, strings.Join(reasons, " "),
		"%d container(s) of the offline node %s have not failed over: %s", len(down), n.Name, strings.Join(names, ", "))
	one.quiet = !cluster.Come(n.Changed.Add(failoverTime), now, failoverTime)
	return one
}

func crashes(st *store.State, now time.Time) (all []cause) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		return c.Restarts.Crashes > 0 && now.Sub(c.Restarts.LastCrash.At) < crashAge
	}) {
		crash := c.Restarts.LastCrash
		detail := fmt.Sprintf("%s. Its restart policy is %s", crash.How, c.Spec.RestartPolicy())
		if c.StoppedByCrash() {
			detail += ", so it stays stopped"
		}
		all = append(all, event(cluster.TopicCrash, "container/"+c.CTID, crash.At, detail, "Container %s has crashed on %s", record.Label(c), crash.Node))
	}
	return all
}

// downContainers should run on a node that is there, and nothing will start them.
func downContainers(st *store.State, now time.Time) (all []cause) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Failed == c.RunGen && c.StartFailed() }) {
		restartFailed := c.Restarts.Order == c.RunGen && c.Restarts.Ended != c.RunGen
		if c.Adopt || c.AwaitsRestart() || restartFailed && !c.Missing || failover.Failed(c) || failover.Leaving(c) {
			continue
		}
		n, _ := st.Nodes().Get(c.Node)
		one := condition(cluster.TopicContainerDown, "container/"+c.CTID, now, c.Reason, "Container %s stays down on %s", record.Label(c), c.Node)
		one.quiet = !n.State.Reporting() || c.Migration != ""
		all = append(all, one)
	}
	return all
}

//go:build failpoints

package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// removeNode returns the containers of which the node is said to keep a copy, and "..." if there may be more. An empty key is made up.
func (o operator) removeNode(node, key string) (left string, err error) {
	out, err := o.call(func(ctx context.Context, api vzpb.ClusterClient, madeUp string) (any, error) {
		return api.RemoveNode(ctx, &vzpb.RemoveNodeRequest{OpKey: cmp.Or(key, madeUp), Name: node})
	})
	r, _ := out.(*vzpb.RemoveNodeResponse)
	named := r.GetCopiesLeft()
	if r.GetCopiesUnknown() {
		named = append(named, "...")
	}
	return fmt.Sprint(named), err
}

// After the evacuation n1 has the replica of db, and a retained copy of web.
func TestRemovalOfANodeWithCopies(t *testing.T) {
	removed := func(o operator, left ...string) {
		o.t.Helper()
		got, err := o.removeNode("n1", "the-key")
		o.ok(err)
		ctids := []string{}
		for _, name := range left {
			if name != "..." {
				name = o.container(name).CTID
			}
			ctids = append(ctids, name)
		}
		o.equal("copies left", got, fmt.Sprint(ctids))
	}
	for name, test := range map[string]func(o operator, runs string){
		"the retained copy is deleted": func(o operator, runs string) {
			removed(o, "db")
			o.copies("web", runs+":runs")
		},
		"the node is off": func(o operator, runs string) {
			o.do("power-off n1")
			removed(o, "db", "web", "...")
			o.copies("web", "n1:replica "+runs+":runs")
		},
		"it may be the only copy": func(o operator, runs string) {
			o.do("outage " + runs + " 120s; wait 30s")
			removed(o, "db", "web")
			o.copies("web", "n1:replica "+runs+":stopped")
		},
		"its owner has just died": func(o operator, runs string) {
			o.do("outage " + runs + " 120s; wait 1s")
			removed(o, "db", "web")
			o.copies("web", "n1:replica "+runs+":stopped")
		},
		"the deletion fails": func(o operator, runs string) {
			o.breaks("n1", "drop", errors.New("input/output error"))
			removed(o, "db", "web")
			o.copies("web", "n1:replica "+runs+":runs")
		},
		"the leader is new": func(o operator, runs string) {
			o.do("depose")
			removed(o, "db")
			o.copies("web", runs+":runs")
		},
		"the leader has never heard of the disk": func(o operator, _ string) {
			o.do("power-off n1; wait 30s; stop web; wait 10s; destroy web; wait 10s; depose; wait 60s")
			removed(o, "db", "...")
		},
		"the leader changes during the call": func(o operator, _ string) {
			o.do("power-off n1")
			o.do("after 2s: depose")
			removed(o, "db", "...")
		},
		"the answer was lost": func(o operator, _ string) {
			o.do("power-off n1")
			removed(o, "db", "web", "...")
			removed(o, "...")
		},
	} {
		t.Run(name, func(t *testing.T) {
			replicating(t, func(o operator) {
				o.do("run db on n1 ha replica; replicate db to n3; run web on n1")
				o.succeeds(o.evacuate("n1", nil))
				test(o, o.container("web").Node)
				o.do("power-off n1") // for good
				o.machines = o.machines[1:]
			})
		})
	}
}

func TestRefusedRemovalDeletesNothing(t *testing.T) {
	replicating(t, func(o operator) {
		o.do("run web on n1")
		o.label("n1", map[string]string{"only": "here"})
		o.run("pinned", "n1", 1, cluster.Spec{Rules: cluster.Rules{Constraints: []string{"only=here"}}})
		o.ended(o.evacuate("n1", &vzpb.MaintenanceOptions{Fallback: "stop"}))
		o.refusal("has 1 containers")(o.removeNode("n1", ""))
		o.do("wait 10s")
		o.copies("web", "n1:replica "+o.container("web").Node+":runs")
	})
}

// The lost node has only a link to the files, which are in use on another.
func TestRemovalNamesNoContainerOnSharedStorage(t *testing.T) {
	replicating(t, func(o operator) {
		o.do("run web on n1 ha; power-off n1; wait 90s")
		left, err := o.removeNode("n1", "")
		o.ok(err)
		o.machines = o.machines[1:]
		o.equal("copies left", left, "[...]")
	})
}

func TestLateRefusalOfARemovalSaysWhatIsDeleted(t *testing.T) {
	replicating(t, func(o operator) {
		o.do("run web on n1; run app on n1")
		o.succeeds(o.evacuate("n1", nil))
		o.later(2500*time.Millisecond, func() { o.accepted(o.restore("n1", "")) })
		o.at("n1", "agent.drop-replica.before", func() error { time.Sleep(5 * time.Second); return nil })
		if _, err := o.removeNode("n1", ""); err == nil || !strings.Contains(err.Error(), "already given up") {
			t.Errorf("the removal: %v", err)
		}
		o.do("wait 60s")
	})
}

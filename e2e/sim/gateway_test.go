//go:build failpoints

package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// gatewayScript makes a scenario of a seed in which the gateway is moved while much breaks.
func gatewayScript(seed uint64) string {
	r := &dice{rand.New(rand.NewPCG(seed, 0x6a7e))}
	nodes, masters := 2+r.IntN(4), r.pick(1, 3, 3)
	var b strings.Builder
	fmt.Fprintf(&b, "cluster masters=%d nodes=%d overlay seed=%d\n", masters, nodes, seed)
	span := 10*time.Second + r.upTo(50*time.Second)
	for range 3 + r.IntN(6) {
		a, long := r.node(min(nodes, 1+r.IntN(4))), r.upTo(time.Minute) // mostly where the gateway is
		var line string
		switch r.IntN(12) {
		case 0, 1:
			line = "gateway " + r.node(nodes)
		case 2:
			line = fmt.Sprintf("terminate %s; after %v: boot %[1]s", a, long)
		case 3:
			line = fmt.Sprintf("shut-down %s; after %v: boot %[1]s", a, long)
		case 4:
			line = fmt.Sprintf("halt; after %v: elect m1", long)
		case 5:
			line = fmt.Sprintf("cut %s masters; after %v: heal %[1]s masters", a, long)
		case 6:
			line = fmt.Sprintf("pause %s; after %v: resume %[1]s", a, long)
		case 7: // it comes back with what its disk knows, and hears no master
			line = fmt.Sprintf("cut %s masters; outage %[1]s %v", a, long)
		default:
			line = r.fault(nodes)
		}
		fmt.Fprintf(&b, "after %v: %s\n", r.upTo(span), line)
	}
	fmt.Fprintf(&b, "wait %v\n", span+80*time.Second)
	return b.String()
}

// Two gateways never answer at once (overlay.open), and in the end one does (overlay.inOrder).
func TestRandomGateways(t *testing.T) {
	n := *seeds / 20
	if testing.Short() {
		n /= 4
	}
	for i := range n {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			t.Parallel()
			text, dir := gatewayScript(uint64(i+1)), scratch(t)
			synctest.Test(t, func(t *testing.T) {
				w, err := play(t, dir, text)
				if w == nil {
					t.Fatal(err)
				}
				if w.Close(); err != nil {
					t.Errorf("%v\n%s\n%s", err, text, w.events)
				}
				time.Sleep(time.Minute) // agents that were killed find their ends
			})
		})
	}
}

// withGateway runs a test in a cluster whose gateway is on n1, and has one connection.
func withGateway(t *testing.T, name string, masters, nodes int, test func(operator)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		dir := scratch(t)
		synctest.Test(t, func(t *testing.T) {
			o := operator{New(t, dir, Topology{Masters: masters, Nodes: nodes, Overlay: true}), t}
			defer func() {
				o.Close()
				time.Sleep(time.Minute)
				if t.Failed() {
					t.Log(o.events)
				}
			}()
			o.do("settle")
			o.ok(o.overlay.create())
			o.do("settle; wait 20s; connect")
			test(o)
			o.ok(o.finish())
		})
	})
}

func (o operator) network() cluster.NetworkDef {
	def, _ := o.records.View().Networks().Get(overlayName)
	return def
}

// answers checks that a node is the gateway without a pause for some time; with "", that none is.
func (o operator) answers(node string, d time.Duration) {
	o.t.Helper()
	for begin := time.Now(); time.Since(begin) <= d; time.Sleep(50 * time.Millisecond) {
		name, _ := o.overlay.gateway()
		o.equal(fmt.Sprint("the gateway after ", time.Since(begin)), name, node)
	}
}

// replaced checks that another node than n1 answers within some time.
func (o operator) replaced(within time.Duration) {
	o.t.Helper()
	begin := time.Now()
	o.until("another gateway", func() bool { name, _ := o.overlay.gateway(); return name != "" && name != "n1" })
	if took := time.Since(begin); took > within {
		o.t.Fatalf("replaced after %v", took)
	}
}

func (o operator) carried() {
	o.t.Helper()
	_, connections := o.overlay.gateway()
	o.equal("connections", connections, 1)
}

func (o operator) finds(code, text string) {
	o.t.Helper()
	found, err := o.client.verify()
	o.ok(err)
	for _, f := range found {
		if f.Code == code && strings.Contains(f.Text, text) {
			return
		}
	}
	o.t.Fatalf("verify finds %v, want %s with %q", found, code, text)
}

func (o operator) remove(node string, force bool) (any, error) {
	r := &vzpb.RemoveNodeRequest{OpKey: o.client.key(), Name: node, Force: force}
	return nil, o.client.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
		_, err := api.RemoveNode(ctx, r)
		return err
	})
}

func TestGatewayIsReplaced(t *testing.T) {
	for _, fault := range []string{"power-off n1", "kill n1", "pause n1", "cut n1 masters; cut n1 n2; cut n1 n3", "power-off n1; depose"} {
		withGateway(t, fault, 3, 3, func(o operator) {
			o.do(fault)
			o.replaced(20 * time.Second)
		})
	}
	withGateway(t, "with one master and one witness", 1, 2, func(o operator) {
		o.do("power-off n1")
		o.replaced(20 * time.Second)
	})
	withGateway(t, "after its witnesses' word has run out", 3, 3, func(o operator) {
		o.do("cut n1 masters")
		o.answers("n1", 28*time.Second)
		o.replaced(7 * time.Second)
	})
	withGateway(t, "and stays silent when it boots without masters", 3, 3, func(o operator) {
		o.do("power-off n1; wait 25s; halt; boot n1")
		o.answers("n2", time.Minute)
	})
	withGateway(t, "when its host shuts down", 3, 3, func(o operator) {
		o.do("shut-down n1")
		o.answers("n2", 0)
		o.carried()
	})
	withGateway(t, "when its host can no longer serve it", 3, 3, func(o operator) {
		o.overlay.mu.Lock()
		o.overlay.unfit = "n1"
		o.overlay.mu.Unlock()
		o.replaced(12 * time.Second)
		o.carried()
		o.do("wait 5s")
		o.refusal("its LAN is gone")(nil, o.client.setGateway("n1", false))
	})
	withGateway(t, "without its connections, which is an error", 3, 3, func(o operator) {
		o.do("cut n1 n2")
		if err := o.client.setGateway("n2", false); err == nil || !strings.Contains(err.Error(), "its connections have not") {
			o.t.Fatal(err)
		}
		o.answers("n2", time.Second)
	})
	withGateway(t, "by the one that the nodes know, if the records are older", 3, 3, func(o operator) {
		o.do("power-off n1 n2 n3")
		later := o.network()
		later.GatewayNode, later.Role.Epoch, later.Role.Since, later.Role.Witnesses = "n3", 50, 50, []string{"n1", "n2"}
		raw, err := json.Marshal(map[string]any{"network": later})
		o.ok(err)
		for _, m := range o.machines {
			o.ok(os.WriteFile(filepath.Join(m.dir, "vz/lib/gateways", fmt.Sprint(later.ID, ".json")), raw, 0o600))
		}
		o.do("wait 2s; boot n1 n2 n3; wait 10s")
		o.answers("n3", 30*time.Second)
	})
}

func TestGatewayOutlastsItsLease(t *testing.T) {
	withGateway(t, "without its one master", 1, 2, func(o operator) {
		o.do("kill m1")
		o.answers("n1", 2*time.Minute)
		o.do("boot m1")
		o.answers("n1", time.Minute)
	})
	withGateway(t, "without masters and one witness, while agents restart", 3, 3, func(o operator) {
		o.do("kill m1 m2 m3; power-off n3; after 30s: terminate n1; wait 2s; boot n1; wait 30s; crash n2 3s")
		o.answers("n1", 2*time.Minute)
	})
	withGateway(t, "after a boot without masters", 3, 3, func(o operator) {
		o.do("halt; outage n1 5s; wait 10s")
		o.answers("n1", time.Minute)
	})
	withGateway(t, "with its agent stopped", 3, 3, func(o operator) {
		o.do("terminate n1")
		o.answers("n1", time.Minute)
		o.refusal("still answers")(nil, o.client.setGateway("n2", true))
		o.refusal("still answers")(o.remove("n1", true))
		o.do("power-off n1")
		o.answers("", time.Minute)
		o.finds("gateway-down", "its agent was stopped")
		o.refusal("add --force")(nil, o.client.setGateway("n2", false))
		o.ok(o.client.setGateway("n2", true))
		o.do("halt; boot n1")
		o.answers("n2", time.Minute)
	})
	withGateway(t, "when its only witness would go down with the master", 1, 1, func(o operator) {
		o.colocate()
		o.do("wait 5s")
		o.finds("gateway-pinned", "quorum")
		o.do("power-off m1")
		o.killMaster(o.masters[0])
		o.answers("n1", time.Minute)
	})
}

func TestMaintenanceMovesTheGateway(t *testing.T) {
	for _, fault := range []string{"", "after 30ms: crash leader 20s", "after 30ms: outage n2 2m"} {
		withGateway(t, "evacuate "+fault, 3, 3, func(o operator) {
			o.refusal("is the gateway of network net")(o.remove("n1", false))
			plan, err := o.request(&vzpb.EvacuateRequest{Nodes: []string{"n1"}, Plan: true})
			o.ok(err)
			o.equal("plan", plan.Gateways, []cluster.GatewayMove{{Network: overlayName, From: "n1", To: "n2", State: cluster.MovePending, Kept: 1, Counted: true}})
			o.do(fault)
			o.succeeds(o.request(&vzpb.EvacuateRequest{Apply: plan.ID}))
			o.equal("node", o.node("n1").Maintenance.State, cluster.NodeDrained)
			o.do("power-off n1")
			o.answers(o.network().GatewayNode, 30*time.Second)
			o.carried()
		})
	}
	withGateway(t, "at the shutdown of a host without containers", 3, 3, func(o operator) {
		o.overlay.evacuateFor = time.Minute
		o.do("crash n1 1s; wait 5s; shut-down n1")
		o.equal("node", o.node("n1").Maintenance.State, cluster.NodeDrained)
		o.answers("n2", time.Second)
		o.carried()
	})
	withGateway(t, "a drained node is no witness", 3, 2, func(o operator) {
		o.succeeds(o.evacuate("n2", nil))
		o.do("power-off n2; halt")
		o.answers("n1", time.Minute)
	})
	withGateway(t, "no other node can take it", 3, 2, func(o operator) {
		o.refusal("is the gateway of network net")(o.evacuate("n1,n2", nil))
		job := o.ended(o.evacuate("n1,n2", &vzpb.MaintenanceOptions{Fallback: string(cluster.FallbackLeave)}))
		o.equal("job", job.State, cluster.JobFailed)
		o.equal("node", o.node("n1").Maintenance.State, cluster.NodeIncomplete)
		o.succeeds(o.restore("n1", cluster.RestoreSkip))
		o.succeeds(o.restore("n2", cluster.RestoreSkip))
	})
	withGateway(t, "a lost node is removed", 3, 3, func(o operator) {
		o.do("terminate n1; power-off n1; wait 20s")
		o.accepted(o.remove("n1", true))
		o.replaced(5 * time.Second)
		o.machines = o.machines[1:]
	})
}

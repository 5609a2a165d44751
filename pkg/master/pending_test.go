package master

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Between a reboot from inside and its next start a container is stopped, and nothing is known of the processes that it will have.
func TestRebootingContainerIsNotCleared(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		t, a := w.t, w.agents["n1"]
		ctid := w.running(c, "web", "n1")
		a.do(func() {
			cp := a.copy(ctid, cluster.CopyRunning)
			cp.State, cp.RunGen, a.slow = string(cluster.CopyStopped), cp.RunGen-1, true
		})
		w.settle(2 * time.Second)

		r, err := c.CheckContainer(w.ctx, &vzpb.CheckContainerRequest{Name: "web"})
		if err != nil {
			t.Fatal(err)
		}
		if found := decodeJSON[cluster.Blockers](t, r.Json); len(found) != 1 || !found[0].Transient || found[0].Reason != "it is starting" {
			t.Errorf("check: %v", found)
		}
		_, migrate := w.migrate(c, "web", "n2")
		_, exec := w.shell(c, "web")
		for name, err := range map[string]error{"migrate": migrate, "exec": exec} {
			if err == nil || !strings.Contains(err.Error(), "it is starting; try again") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestUnconfirmedChangeWarns(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		t, a := w.t, w.agents["n1"]
		a.do(func() { a.info.Net.Networks = []string{cluster.DefaultNetwork} })
		w.running(c, "web", "n1")
		rename := func(to string) string {
			r, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "web", Fields: []string{"hostname"}, SpecJson: []byte(`{"hostname":"` + to + `"}`)})
			if err != nil {
				t.Fatal(err)
			}
			return strings.Join(r.Warnings, "\n")
		}
		if warned := rename("one"); warned != "" {
			t.Errorf("a confirmed change: %s", warned)
		}
		w.stop("n1")
		for _, name := range []string{"falls-silent", "was-silent"} {
			if warned := rename(name); !strings.Contains(warned, "node n1 has not confirmed") {
				t.Errorf("%s: warnings %q", name, warned)
			}
		}
	})
}

func TestRefusedMemoryLimitFails(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		a := w.agents["n1"]
		a.do(func() { a.info.Net.Networks = []string{cluster.DefaultNetwork} })
		w.running(c, "web", "n1")
		for _, refuses := range []bool{true, true, false} { // the second changes nothing, and tries again
			a.do(func() { a.stuck["shrink"] = refuses })
			_, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "web", Fields: []string{cluster.FieldMemory},
				SpecJson: []byte(`{"resources":{"memory_bytes":67108864}}`)})
			if (err != nil) != refuses || refuses && !strings.Contains(err.Error(), "cannot be reclaimed") {
				w.t.Errorf("the node refuses: %t, set: %v", refuses, err)
			}
		}
	})
}

// A plan says which of its live moves rest on no check.
func TestPlanNamesUncheckedContainers(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		a := w.agents["n1"]
		ctid := w.running(c, "web", "n1")
		planned := func() cluster.PlannedMove {
			r, err := c.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, DryRun: true})
			if err != nil {
				w.t.Fatal(err)
			}
			return decodeJSON[cluster.MaintenanceStatus](w.t, r.Json).Moves[0]
		}
		if mv := planned(); mv.Reason != "not checked: the agent of n1 is too old" { // these agents have no Check
			w.t.Errorf("while it runs: %+v", mv)
		}
		a.do(func() {
			cp := a.copy(ctid, cluster.CopyRunning)
			cp.State, cp.RunGen, a.slow = string(cluster.CopyStopped), cp.RunGen-1, true
		})
		w.settle(2 * time.Second)
		if mv := planned(); mv.To != "n2" || mv.Mode != cluster.ModeAuto || mv.Reason != "not checked: it is starting" {
			w.t.Errorf("while it starts: %+v", mv)
		}
	})
}

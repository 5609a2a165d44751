//go:build failpoints

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// slowChecks makes a node's next n checks outlast the masters' patience.
func (o operator) slowChecks(node string, n int) {
	o.client.patience = 20 * time.Second
	for range n {
		o.at(node, checking, func() error { time.Sleep(16 * time.Second); return nil })
	}
}

func TestSlowCheckIsABlocker(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1")
		o.slowChecks("n1", 1)
		if found := o.check("a", ""); len(found) != 1 || found[0].Code != "slow-check" || found[0].Transient {
			t.Errorf("blockers: %+v", found)
		}
		o.do("wait 10s")
		o.slowChecks("n1", 1)
		if _, err := o.dryRun("a", "n2"); err == nil || !strings.Contains(err.Error(), "could not be checked within") {
			t.Errorf("dry run: %v", err)
		}
		o.do("wait 10s")
	})
}

// The agent is one that does not end its checks: the answer is held on its way.
func TestMastersEndACheck(t *testing.T) {
	limit := time.Duration(limittest.Value(t, "time that the masters wait for a check"))
	operate(t, 3, func(o operator) {
		o.do("run a on n1")
		o.client.patience = 20 * time.Second
		for delay, want := range map[time.Duration]int{limit - 100*time.Millisecond: 0, limit + 100*time.Millisecond: 1} {
			o.net.checkDelay.Store(int64(delay))
			if found := o.check("a", ""); len(found) != want || want > 0 && found[0].Code != "slow-check" {
				t.Errorf("after %v: %#v", delay, found)
			}
		}
	})
}

// More slow checks than a survey has time for do not keep the evacuation from starting.
func TestEvacuationAfterManySlowChecks(t *testing.T) {
	limit := time.Duration(limittest.Value(t, "time of the checks for one plan"))
	operate(t, 3, func(o operator) {
		const count = 18
		for i := range count {
			o.do(fmt.Sprintf("run c%d on n1", i))
		}
		o.slowChecks("n1", count)
		begun := time.Now()
		job, err := invoke[cluster.Maintenance](o, vzpb.ClusterClient.Evacuate,
			&vzpb.EvacuateRequest{OpKey: o.client.key(), Nodes: []string{"n1"}, Options: &vzpb.MaintenanceOptions{Fallback: string(cluster.FallbackStop)}})
		if took := time.Since(begun); took < limit || took > limit+time.Second {
			t.Errorf("the answer took %v", took)
		}
		o.succeeds(job, err)
		o.equal("on n1", o.on("n1"), "")
	})
}

func checkedTooLate() error {
	return fmt.Errorf("a cannot be moved live: %w", cluster.Blockers{{Code: "slow-check", Reason: "it could not be checked", Remedy: "wait"}})
}

func TestSlowCheckIsRepeatedWithoutAFallback(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1")
		o.at("n1", "source.preflight.before", checkedTooLate)
		job := o.succeeds(invoke[cluster.Maintenance](o, vzpb.ClusterClient.Evacuate, &vzpb.EvacuateRequest{OpKey: o.client.key(), Nodes: []string{"n1"}}))
		o.equal("state", job.Moves[0].State, cluster.MoveDone)
	})
}

// The plan has no blocker, and the migration's own check finds it. Another attempt would take as long again.
func TestFallbackFollowsAMigrationsSlowCheck(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1")
		for range 4 {
			o.at("n1", "source.preflight.before", checkedTooLate)
		}
		job := o.succeeds(invoke[cluster.Maintenance](o, vzpb.ClusterClient.Evacuate,
			&vzpb.EvacuateRequest{OpKey: o.client.key(), Nodes: []string{"n1"}, Options: &vzpb.MaintenanceOptions{Fallback: string(cluster.FallbackRestart)}}))
		o.equal("attempts", len(job.Moves[0].Tried), 1)
		o.equal("state", job.Moves[0].State, cluster.MoveFellBack)
	})
}

func TestRollingAppliesTheFallbackAfterASlowCheck(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1")
		o.slowChecks("n1", 3)
		o.accepted(o.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1"}, Options: &vzpb.MaintenanceOptions{Fallback: string(cluster.FallbackRestart)}}))
		o.reboot("n1")
		o.rollingIs(cluster.JobDone, "")
	})
}

// A resumed job has the whole patience again.
func TestRollingGivesUpOnAnAgentThatDoesNotAnswer(t *testing.T) {
	operate(t, 3, func(o operator) {
		o.do("run a on n1")
		o.net.unchecked.Store(true)
		o.accepted(o.roll(&vzpb.StartRollingRequest{Nodes: []string{"n1"}}))
		o.rollingIs(cluster.JobRunning, "waiting for the check of the containers on n1")
		o.do("wait 150s")
		o.equal("state", o.rolling().State, cluster.JobRunning)
		o.rollingIs(cluster.JobFailed, "could not check container")
		o.equal("on n1", o.on("n1"), "a")
		o.net.unchecked.Store(false)
		o.accepted(o.tell("resume", "", ""))
		o.reboot("n1")
		o.rollingIs(cluster.JobDone, "")
	})
}

func TestShutdownAfterASlowCheck(t *testing.T) {
	for name, agentAnswers := range map[string]bool{"of one container": true, "of an agent that does not answer": false} {
		t.Run(name, func(t *testing.T) {
			operate(t, 3, func(o operator) {
				o.do("run a on n1; run b on n1")
				api, done := o.shutdownClient("n1")
				defer done()
				o.net.unchecked.Store(!agentAnswers)
				o.slowChecks("n1", 1)
				o.accepted(api.EvacuateSelf(o.ctx, &vzpb.EvacuateSelfRequest{OpKey: o.client.key(), Node: "n1", Fallback: string(cluster.FallbackRestart)}))
				job := o.succeeds(cluster.Maintenance{ID: "1"}, nil)
				o.equal("on n1", o.on("n1"), "")
				o.equal("one is restarted", job.Moves[0].Fallback != job.Moves[1].Fallback, agentAnswers)
			})
		})
	}
}

package master

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/schedule"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// backupWorld has the nodes n1 and n2, which know the repository "r", and the node "old" of the last release. Each runs one container.
type backupWorld struct {
	*world
	c      vzpb.ClusterClient
	agents map[string]*agent
	ct     map[string]string // by node
}

func inBackupWorld(t *testing.T, f func(w backupWorld)) {
	inWorld(t, 1, nil, func(w *world) {
		c, done := w.client(0)
		defer done()
		b := backupWorld{w, c, map[string]*agent{}, map[string]string{}}
		for _, name := range []string{"n1", "n2", "old"} {
			a := newAgent(name)
			if a.info.Tasks = true; name != "old" {
				a.info.Features.Format, a.info.Repositories = cluster.Format5, []string{"r"}
			}
			b.agents[name] = a
			w.start(a)
		}
		w.settle(3 * time.Second)
		w.template("t")
		for _, name := range []string{"n1", "n2", "old"} {
			b.ct[name] = w.running(c, "on-"+name, name)
		}
		f(b)
	})
}

func (w backupWorld) must(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
	w.settle(2 * time.Second)
}

func (w backupWorld) beginBackup(node string, keep uint32) {
	w.t.Helper()
	w.must(w.c.BackupToRepository(w.ctx, &vzpb.RepositoryRequest{OpKey: w.opKey(), Name: w.ct[node], Repository: "r", Keep: &vzpb.Retention{Last: keep}}))
}

func (w backupWorld) schedule(node, repository string) {
	w.t.Helper()
	w.must(w.c.SetBackupSchedule(w.ctx, &vzpb.RepositoryRequest{OpKey: w.opKey(), Name: w.ct[node], Repository: repository, Schedule: "@every 1m"}))
}

func (w backupWorld) reportTask(node string, r *vzpb.TaskReport) {
	r.Ctid, r.Task = w.ct[node], w.container(w.ct[node]).Task.ID
	a := w.agents[node]
	a.do(func() { a.tasks = []*vzpb.TaskReport{r} })
	w.settle(2 * time.Second)
}

func (w backupWorld) endBackup(node string) {
	w.reportTask(node, &vzpb.TaskReport{ResultJson: fmt.Appendf(nil, `{"restic_id": %q}`, w.opKey())})
}

// ordered returns the prune that the agents are told to run.
func (w backupWorld) ordered() (p cluster.Prune) {
	w.t.Helper()
	for _, a := range w.agents {
		a.mu.Lock()
		all := a.wanted.GetPrunesJson()
		a.mu.Unlock()
		for _, b := range all {
			if p.ID != 0 {
				w.t.Fatalf("a second prune: %s", b)
			}
			p = decodeJSON[cluster.Prune](w.t, b)
		}
	}
	return p
}

func (w backupWorld) reportPrune(r *vzpb.PruneReport) {
	p := w.ordered()
	r.Repository, r.Prune = "r", p.ID
	a := w.agents[p.Node]
	a.do(func() { a.prunes = []*vzpb.PruneReport{r} })
	w.settle(2 * time.Second)
}

func (w backupWorld) endPrune(r cluster.PruneResult) {
	b, _ := json.Marshal(r)
	w.reportPrune(&vzpb.PruneReport{ResultJson: b})
}

func (w backupWorld) wantJob(id string, state cluster.JobState, reason string) {
	w.t.Helper()
	resp, err := w.c.ListJobs(w.ctx, &vzpb.ListJobsRequest{All: true})
	if err != nil {
		w.t.Fatal(err)
	}
	var all []cluster.Job
	for _, j := range resp.Jobs {
		all = append(all, decodeJSON[cluster.Job](w.t, j.Json))
	}
	if !slices.ContainsFunc(all, func(j cluster.Job) bool {
		return strings.HasPrefix(j.ID, id) && j.State == state && strings.Contains(j.Reason, reason)
	}) {
		w.t.Fatalf("no job %s is %s with %q: %+v", id, state, reason, all)
	}
}

func (w backupWorld) wantFinding(code string, want bool) {
	w.t.Helper()
	resp, err := w.c.Verify(w.ctx, &vzpb.VerifyRequest{})
	if err != nil || strings.Contains(string(resp.Json), `"`+code+`"`) != want {
		w.t.Fatalf("%s should be found: %v; %s, %v", code, want, resp.GetJson(), err)
	}
}

func TestOnePruneAfterAllBackups(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		w.beginBackup("n2", 2)
		w.beginBackup("old", 3)
		w.wantJob("task/"+w.ct["old"], cluster.JobRunning, "")
		old := w.agents["old"]
		old.do(func() {
			if told := decodeJSON[cluster.Container](w.t, old.wanted.Containers[0].Json).Task; !told.Open || told.Keep.Last != 0 {
				w.t.Errorf("the old agent would prune: %+v", told)
			}
		})
		w.endBackup("old")
		w.wantJob("prune/r", cluster.JobQueued, "backup of "+w.ct["n2"])
		w.endBackup("n2")
		if p := w.ordered(); p.Node != "n1" || !p.Free || len(p.Expiries) != 2 || p.Expiries[0].Keep.Last != 3 || p.Expiries[1].Keep.Last != 2 {
			w.t.Fatalf("%+v", p)
		}
		w.must(w.c.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: w.ct["n2"]}))
		w.endPrune(cluster.PruneResult{Applied: 2, Removed: 1, Freed: true})
		w.wantJob("prune/r", cluster.JobDone, "")

		// Space is freed once a day, also if no further backup comes.
		w.beginBackup("n1", 1)
		w.endBackup("n1")
		if p := w.ordered(); p.Free || len(p.Expiries) != 1 {
			w.t.Fatalf("%+v", p)
		}
		w.endPrune(cluster.PruneResult{Applied: 1, Removed: 1})
		r, _ := w.state().Repositories().Get("r")
		if p := schedule.NextPrune(w.state(), r, nil, time.Now().Add(24*time.Hour)); w.ordered().ID != 0 || p == nil || !p.Free || !p.Unfreed {
			w.t.Fatalf("now %+v, and in a day %+v", w.ordered(), p)
		}
	})
}

func TestPruneAndBackupsTakeTurns(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		w.beginBackup("n1", 1)
		w.endBackup("n1")
		w.schedule("n2", "r")
		w.settle(time.Minute)
		w.wantJob("backup/"+w.ct["n2"], cluster.JobQueued, "prune/r")

		// The lock of a backup whose host is off holds up only the prune.
		w.reportPrune(&vzpb.PruneReport{LockWait: vzpb.LockWait_LOCK_WAIT_SHARED, Progress: &vzpb.Progress{What: "waiting for a restic lock"}})
		w.wantJob("prune/r", cluster.JobRunning, "restic lock")
		if !w.container(w.ct["n2"]).Task.Open || w.ordered().Interrupted == "" {
			w.t.Fatalf("the prune does not give way: %+v", w.ordered())
		}
		w.endPrune(cluster.PruneResult{Error: "context canceled"})
		w.wantFinding("prune-failed", false)
		w.endBackup("n2")
		if p := w.ordered(); p.Interrupted != "" || len(p.Expiries) != 1 {
			w.t.Fatalf("it does not begin again: %+v", p)
		}
	})
}

func TestFailedPrune(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		w.beginBackup("n1", 1)
		w.endBackup("n1")
		w.endPrune(cluster.PruneResult{Error: "permission denied"})
		w.wantFinding("prune-failed", true)
		w.wantJob("prune/r", cluster.JobQueued, "permission denied")
		w.settle(15 * time.Minute)
		if p := w.ordered(); p.Node != "n2" {
			w.t.Fatalf("the second attempt: %+v", p)
		}
		w.stop("n2")
		delete(w.agents, "n2")
		w.settle(30 * time.Second)
		w.endPrune(cluster.PruneResult{Applied: 1})
		w.wantFinding("prune-failed", false)
	})
}

func TestPruneOfALocalRepository(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		w.beginBackup("n2", 1)
		w.endBackup("n2")
		w.endPrune(cluster.PruneResult{Applied: 1, Missing: []int{0}})
		if p := w.ordered(); p.Node != "n2" || len(p.Expiries) != 1 || !p.Free {
			w.t.Fatalf("%+v", p)
		}
	})
}

func TestBackupThatKeepsAllDropsThePolicy(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		w.beginBackup("n1", 1)
		w.endBackup("n1")
		w.beginBackup("n1", 0)
		w.endPrune(cluster.PruneResult{Error: "context canceled"})
		w.endBackup("n1")
		if p := w.ordered(); p.ID != 0 {
			w.t.Fatalf("%+v", p)
		}
	})
}

func TestUnknownRepositoryIsAFinding(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		w.schedule("old", "r")
		w.schedule("n1", "r")
		w.wantFinding("repository-unknown", false)
		w.schedule("n1", "typo")
		w.wantFinding("repository-unknown", true)
	})
}

func TestDueBackupNamesItsWait(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		first := w.ct["n1"]
		w.beginBackup("n1", 0)
		w.schedule("n1", "r")
		w.ct["n1"] = w.running(w.c, "second", "n1")
		w.schedule("n1", "r")
		w.settle(time.Minute)
		w.wantJob("backup/"+first, cluster.JobQueued, "task/"+first)
		w.wantJob("backup/"+w.ct["n1"], cluster.JobQueued, "one backup at a time")
		w.must(w.c.CancelJob(w.ctx, &vzpb.CancelJobRequest{OpKey: w.opKey(), Id: w.container(first).TaskJob()}))
		if !w.container(first).Task.Cancel {
			w.t.Error("job cancel has no effect")
		}
	})
}

func TestEvacuationWaitsForOrCancelsABackup(t *testing.T) {
	for name, wait := range map[string]func(backupWorld){
		"slow":   func(w backupWorld) { w.settle(6 * time.Minute) },
		"locked": func(w backupWorld) { w.reportTask("n1", &vzpb.TaskReport{LockWait: vzpb.LockWait_LOCK_WAIT_EXCLUSIVE}) },
	} {
		t.Run(name, func(t *testing.T) {
			inBackupWorld(t, func(w backupWorld) {
				w.beginBackup("n1", 0)
				w.must(w.c.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}}))
				w.settle(5 * time.Minute)
				w.wantJob("maintenance/", cluster.JobRunning, "waiting for its backup")
				if w.container(w.ct["n1"]).Task.Cancel {
					w.t.Fatal("it was cancelled early")
				}
				if wait(w); !w.container(w.ct["n1"]).Task.Cancel {
					w.t.Fatal("it was not cancelled")
				}
				w.reportTask("n1", &vzpb.TaskReport{ResultJson: []byte(`{"error": "it was cancelled"}`)})
				w.settle(10 * time.Second)
				w.wantJob("task/", cluster.JobCancelled, "by maintenance/")
				w.wantJob("maintenance/", cluster.JobDone, "")
			})
		})
	}
}

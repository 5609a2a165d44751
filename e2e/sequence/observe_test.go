package sequence

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ask calls the masters, of which a majority always runs.
func ask[T any](w *world, call func(context.Context, vzpb.ClusterClient) (T, error)) T {
	ctx, cancel := context.WithTimeout(w.ctx, 3*time.Minute)
	defer cancel()
	answer, err := harness.Ask(ctx, w.api, call)
	w.check(err)
	return answer
}

func (w *world) nodeRecords() map[string]cluster.Node {
	all := map[string]cluster.Node{}
	for _, r := range ask(w, func(ctx context.Context, c vzpb.ClusterClient) (*vzpb.ListNodesResponse, error) {
		return c.ListNodes(ctx, &vzpb.ListNodesRequest{})
	}).Nodes {
		var n cluster.Node
		w.check(json.Unmarshal(r.Json, &n))
		all[n.Name] = n
	}
	return all
}

func (w *world) migration(r client.ContainerStatus) (m cluster.Migration) {
	if r.Migration != "" {
		ctx, cancel := context.WithTimeout(w.ctx, 3*time.Minute)
		defer cancel()
		var err error
		m, err = w.api.Migration(ctx, r.CTID, r.Migration)
		w.check(err)
	}
	return m
}

// look reads the containers' records, and tells the model what the cluster has done by itself.
func (w *world) look() {
	asked := time.Now()
	w.records = map[string]client.ContainerStatus{}
	for _, c := range ask(w, func(ctx context.Context, c vzpb.ClusterClient) (*vzpb.ListContainersResponse, error) {
		return c.ListContainers(ctx, &vzpb.ListContainersRequest{})
	}).Containers {
		r, err := client.ContainerOf(c)
		w.check(err)
		w.records[r.Name] = r
	}
	for name, g := range w.guests {
		switch r := w.records[name]; {
		case r.CTID == g.ctid && r.State != cluster.ContainerDestroying:
			w.follow(g, r, asked)
		case g.doomed:
			delete(w.guests, name)
		default:
			w.fail(forgotten, "nobody has given up %s, whose files were on %v", name, g.places)
		}
	}
}

func (w *world) follow(g *guest, r client.ContainerStatus, asked time.Time) {
	if r.Adopt { // the record is from the past
		return
	}
	if g.places = []string{r.Node}; r.Migration != "" {
		m := w.migration(r)
		g.places = []string{m.Source, m.Target}
	}
	g.exposed = g.exposed || slices.ContainsFunc(g.places, func(n string) bool { return w.faults[n] == lost })
	if r.Failover.At.After(g.failedOver) {
		w.logf("    %s has failed over from %s to %s: %s", g.name, r.Failover.From, r.Node, r.Failover.Data)
		g.failedOver = r.Failover.At
		g.mayFailOver(r.Spec)
		g.regain(r.Failover.Data)
	}
	if s := r.ReplicaStatus; s != nil && s.Ready && s.Age > 0 && w.faults[s.Node] == "" {
		g.replica, g.replicated = s.Node, asked.Add(-s.Age)
	}
}

// mayFailOver permits what an automatic failover may lose: no more than the parameter says, nor than the replica's age has said.
func (g *guest) mayFailOver(s cluster.Spec) {
	if s.HA && s.Replica != "" {
		g.rewind(slices.MaxFunc([]time.Time{g.replicated, g.seen.Add(-s.MaxDataLoss)}, time.Time.Compare))
	}
}

// awaitReplica waits for a round that begins after the call, if one can be expected.
func (w *world) awaitReplica(g *guest) bool {
	since := time.Now()
	return g != nil && w.persist(func() bool {
		w.look()
		r := w.records[g.name]
		s := r.ReplicaStatus
		return g.replicated.After(since) || s == nil || r.Spec.Replica == "" || r.Adopt || len(w.traps) > 0 || g.exposed ||
			w.faults[r.Node] != "" || w.faults[s.Node] != "" || s.Fault == cluster.ReplicaUnplaced && time.Since(since) > time.Second
	}) && g.replicated.After(since)
}

// read judges the files that a running guest sees, and returns those of its mounted volumes; nil: it cannot be read now.
func (w *world) read(g *guest) map[string]files {
	if g == nil {
		return nil
	}
	r := w.records[g.name]
	if r.State != cluster.ContainerRunning || r.Task.Open || r.Adopt || r.AttachmentsBefore != nil || w.faults[r.Node].silent() {
		return nil
	}
	asked := time.Now()
	a := w.quietly("exec", g.name, "--", "sh", "-c", "exec scribe list /root/data $(grep -o ' /v[12] ' /proc/mounts)")
	if w.look(); a.Code != 0 || w.records[g.name].Epoch != r.Epoch {
		w.logf("    %s cannot be read: %s", g.name, a)
		return nil
	}
	found := map[string]files{}
	for v, dir := range mountPoints {
		for line := range strings.Lines(a.Stdout) {
			if f := strings.Fields(line); f[0] == dir && len(f) == 1 {
				found[v] = files{}
			} else if f[0] == dir {
				found[v][f[1]] = f[2]
			}
		}
		h := g.volumes[v]
		if !h.permits(found[v]) {
			w.fail(wrongFiles, "%s on %s has %v in %s (mounted: %v), and should have one of %v", g.name, r.Node, found[v], v, found[v] != nil, h.possible())
		}
		detached := slices.ContainsFunc(r.Spec.Volumes, func(o cluster.Volume) bool { return o.Name == v && o.MountPoint == "" })
		h.become(!detached, found[v])
	}
	g.seen, g.exposed = asked, g.exposed && r.Migration != ""
	return found
}

// change has a guest change a file, in its root if it lacks the volume.
func (w *world) change(verb string, g *guest, volume string, operands []string) result {
	found := w.read(g)
	if found == nil {
		return skipped
	}
	if found[volume] == nil {
		volume = "root"
	}
	next, file := maps.Clone(found[volume]), operands[0]
	switch value := next[file]; {
	case value == "" && verb != "write":
		return skipped
	case verb == "rename":
		delete(next, file)
		next[operands[1]] = value
	case verb == "delete":
		delete(next, file)
	case verb != "map":
		w.writes++
		next[file] = strconv.Itoa(w.writes)
		operands = append(operands, next[file])
	}
	a := w.cli(append([]string{"exec", g.name, "--", "scribe", verb, mountPoints[volume]}, operands...)...)
	const unchanged = 42 // of scribe
	if a.Code == unchanged {
		return skipped
	}
	g.volumes[volume].become(a.Code == 0, next)
	return a.result()
}

// watch returns a failure when the guests of one container count on two hosts in the same three intervals, which no handover explains.
func (w *world) watch() error {
	type place struct{ ctid, node string }
	last, streak := map[place]string{}, map[place]int{}
	for harness.Pause(w.ctx, 150*time.Millisecond) == nil {
		for ctid := range w.ctids.Range {
			var running []string
			for _, node := range nodes {
				p := place{ctid.(string), node}
				beat := w.beat(node, p.ctid)
				if streak[p]++; beat == "" || last[p] == "" || beat == last[p] {
					streak[p] = 0
				}
				if last[p] = beat; streak[p] >= 3 {
					running = append(running, node)
				}
			}
			if len(running) > 1 {
				return &failure{runsTwice, fmt.Sprintf("container %s on %v", ctid, running)}
			}
		}
	}
	return nil
}

func (w *world) beat(node, ctid string) string {
	pids, _ := w.Processes(node, ctid) // what ends meanwhile does not count
	for _, pid := range pids {
		if name, _ := os.ReadFile("/proc/" + pid + "/comm"); strings.HasPrefix(string(name), "beat") {
			return string(name)
		}
	}
	return ""
}

// wholeCopies names what is left of a container. It looks at the disks, and does not ask the cluster.
func (w *world) wholeCopies(g *guest) (all []string) {
	if g.backedUp {
		all = append(all, "a backup")
	}
	if r := w.records[g.name]; r.Spec.AllShared() && !w.restored {
		all = append(all, "shared storage")
	}
	for _, node := range nodes {
		if w.faults[node].off() {
			continue
		}
		private := w.Lab.DiskPath(node, "private")
		for _, root := range []string{g.ctid, ".kept/" + g.ctid + ".*/root"} {
			if found, _ := filepath.Glob(filepath.Join(private, root)); len(found) > 0 {
				all = append(all, node+":"+root)
			}
		}
		var replica struct{ Complete bool }
		if b, err := os.ReadFile(filepath.Join(private, ".replicas", g.ctid, "state.json")); err == nil && json.Unmarshal(b, &replica) == nil && replica.Complete {
			all = append(all, "a replica on "+node)
		}
	}
	return all
}

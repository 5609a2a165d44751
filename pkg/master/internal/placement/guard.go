package placement

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// A command is checked under the allocator's lock, so its work is bounded. What it misses in a large cluster, the standing answer shows.
const (
	// allNodes is up to how many nodes it asks about each.
	allNodes = 16
	// maxRelying is how many answers of other nodes it checks in a larger cluster.
	maxRelying = 32
	// maxFailures is after how many searches in vain it only warns of what it has found. One that succeeds is mostly quick.
	maxFailures = 3
	// maxReplans is how often one transaction plans a failover to choose a node, and maxDetours how many nodes one choice passes over.
	maxReplans, maxDetours = 64, 8
)

// change is something that a command does to the model.
type change struct {
	apply, undo func()
	nodes       []string // that it touches; nil: all
	rules       bool     // it may keep containers off those by more than the room that it takes
}

// Guard tells what the cluster can no longer do without once these containers are stored: see [cluster.CodeSpareLost]. With a spare node
// that is a refusal. They are held afterwards, as by [Txn.Hold].
func (tx *Txn) Guard(after ...cluster.Container) (warnings []string, err error) {
	defer func() {
		for _, c := range after {
			tx.Hold(c)
		}
	}()
	if len(after) == 1 && tx.leavesAsItIs(after[0]) {
		return nil, nil
	}
	return tx.judge(tx.changeTo(after), true)
}

// leavesAsItIs tells whether placement sees no difference between c and its record.
func (tx *Txn) leavesAsItIs(c cluster.Container) bool {
	was, ok := tx.State().Containers().Get(c.CTID)
	return ok && was.Want == c.Want && was.RunGen == c.RunGen && was.Spec.HA == c.Spec.HA && was.Spec.HAPriority == c.Spec.HAPriority &&
		was.Spec.Fallback == c.Spec.Fallback && was.Replica.Node == c.Replica.Node && reflect.DeepEqual(tx.a.container(was), tx.a.container(c))
}

// GuardMove is Guard for a migration that the transaction has queued as its last decision. With start, its stopped container is to be started
// on the target, and must have the memory for that.
func (tx *Txn) GuardMove(m cluster.Migration, start bool) (warnings []string, err error) {
	for _, r := range scheduler.ReservationsOf(m, cluster.Container{}) {
		tx.a.model.RemoveContainer(r.ID)
	}
	c, _ := tx.State().Containers().Get(m.CTID)
	if c = arrived(c, m); start {
		c.Want = cluster.WantRunning
		if err := tx.AdmitStart(c); err != nil {
			return nil, err
		}
	}
	return tx.Guard(c)
}

func arrived(c cluster.Container, m cluster.Migration) cluster.Container {
	if c.Replica, c.Node = c.ReplicaAfter(m), m.Target; m.Storage != nil {
		c.Spec = c.Spec.OnStorage(*m.Storage)
	}
	return c
}

func movedTo(c cluster.Container, node string) cluster.Container {
	return arrived(c, cluster.Migration{Source: c.Node, Target: node, Standby: true})
}

// HoldOn is [Txn.Hold] for c as it would be after a migration.
func (tx *Txn) HoldOn(c cluster.Container, node string) { tx.Hold(movedTo(c, node)) }

// GuardNode is Guard for a change of a node. One that takes the node out of service is never refused: that is what a spare is for.
func (tx *Txn) GuardNode(n cluster.Node) (warnings []string, err error) {
	was, _ := tx.State().Nodes().Get(n.Name)
	return tx.judge(change{apply: func() { tx.AssumeNode(n) }, undo: func() { tx.AssumeNode(was) }, nodes: []string{n.Name}, rules: true}, n.Cordoned == was.Cordoned)
}

// GuardSettings is Guard for new settings. It also refuses guarantees that a node cannot give.
func (tx *Txn) GuardSettings(set cluster.PlacementSettings) (warnings []string, err error) {
	a, was := tx.a, tx.a.settings
	defer a.configure(was)
	if set.RAMGuarantee > was.RAMGuarantee {
		need := map[string]uint64{}
		for c := range a.at.Containers().Values() {
			need[c.Node] += set.Guarantee(c.Spec)
		}
		for _, node := range slices.Sorted(maps.Keys(need)) {
			if n, ok := a.hosts[node]; ok && need[node] > n.Capacity.MemoryBytes {
				return nil, diag.Mark(cluster.CodeNoRoom, cluster.NodeRef(node), rpcerr.RefuseForNow(
					"node %s has %s of memory, and its containers would be guaranteed %s; move some away, or give them a lower --ram-guarantee",
					node, cluster.HumanSize(n.Capacity.MemoryBytes), cluster.HumanSize(need[node])))
			}
		}
	}
	if set.RAMGuarantee <= was.RAMGuarantee && len(set.Relaxing(was.Relax)) == len(set.Relax) {
		return nil, nil
	}
	return tx.judge(change{apply: func() { a.configure(set) }, undo: func() { a.configure(was) }}, true)
}

// TakesFailoverRoom tells whether after a move some failover would no longer fit without other moves. It holds c on that node if not.
func (tx *Txn) TakesFailoverRoom(c cluster.Container, to string) bool {
	ch := tx.changeTo([]cluster.Container{movedTo(c, to)})
	if ch.apply(); tx.a.taken.failsOver == 0 {
		return false
	}
	questions := slices.DeleteFunc(tx.affected(ch), func(q question) bool { return !q.dies })
	stuck := func() (sum int) {
		for _, q := range questions {
			sum += tx.a.ask(q, Leeway{}).Stuck
		}
		return sum
	}
	after := stuck()
	if after == 0 {
		return false
	}
	if ch.undo(); after > stuck() {
		return true
	}
	ch.apply()
	return false
}

// Unready counts the containers that could not fail over without moves of others, in as many nodes as one command checks.
func (tx *Txn) Unready(nodes []string) (sum int) {
	for _, q := range tx.affected(change{nodes: nodes, rules: true}) {
		if q.dies {
			sum += tx.a.ask(q, Leeway{}).Stuck
		}
	}
	return sum
}

// changeTo takes containers for what they will be once their orders are carried out.
func (tx *Txn) changeTo(after []cluster.Container) change {
	ch := change{nodes: []string{}}
	for _, c := range after {
		was, _ := tx.State().Containers().Get(c.CTID)
		ch.nodes = append(ch.nodes, c.Node, cmp.Or(was.Node, c.Node))
		ch.rules = ch.rules || len(c.Spec.Rules.AntiAffinity)+len(c.Spec.Rules.Affinity) > 0
	}
	ch.nodes = slices.Compact(slices.Sorted(slices.Values(ch.nodes)))
	ch.apply = func() {
		for _, c := range after {
			if c.Want == cluster.WantRunning {
				c.State = cluster.ContainerRunning
			} else if c.State == cluster.ContainerCreating {
				c.State = cluster.ContainerStopped
			}
			c.Task.Open, c.DiskBefore, c.AttachmentsBefore = false, nil, nil
			tx.Hold(c)
		}
	}
	ch.undo = func() {
		for _, c := range after {
			tx.Release(c.CTID)
		}
	}
	return ch
}

// judge compares the answers before and after a change, which it leaves applied.
func (tx *Txn) judge(ch change, refusable bool) (warnings []string, err error) {
	a := tx.a
	ch.apply()
	spare := a.settings.SpareNodes > 0
	if len(a.hosts) < 2 && !spare {
		return nil, nil
	}
	questions, after, before := tx.affected(ch), map[question]verdict{}, map[question]verdict{}
	for _, q := range questions {
		after[q] = a.ask(q, Leeway{})
	}
	earlier := func(questions []question, l Leeway) {
		if len(questions) > 0 {
			ch.undo()
			for _, q := range questions {
				before[q] = a.ask(q, l)
			}
			ch.apply()
		}
	}
	fine := func(q question) bool { return after[q].Stuck == 0 }
	questions = slices.DeleteFunc(questions, fine)
	earlier(questions, Leeway{})
	// Where a search has not helped before, it is not repeated for a change that makes nothing worse.
	questions = slices.DeleteFunc(questions, func(q question) bool {
		w := a.witnessTo(q)
		return after[q].Stuck <= before[q].Stuck && w.stuck >= w.tight
	})
	failures := 0
	for _, q := range questions {
		if spare && len(warnings) > 0 || !spare && failures == maxFailures {
			break
		}
		if after[q] = a.ask(q, Leeway{Search: true, explain: true}); fine(q) {
			continue
		}
		if failures++; before[q].Stuck > 0 {
			earlier([]question{q}, Leeway{Search: true})
		}
		if v, was := after[q], before[q].Stuck; v.Stuck > was && (q.dies || was == 0 || spare) {
			warnings = append(warnings, q.lost(v.Prospect))
		}
	}
	if spare && refusable && len(warnings) > 0 {
		return nil, diag.Mark(cluster.CodeSpareLost, cluster.Ref{}, rpcerr.RefuseForNow(
			"spare-nodes is 1, and after this %s; nothing was changed. Add a node, or see %s", warnings[0], diag.Do("placement set --help")))
	}
	for q, v := range after {
		if v.Stuck == 0 && a.mirror != nil { // not of a dry run
			a.remember(q, v.witness)
		}
	}
	return warnings, nil
}

func (q question) lost(p cluster.Prospect) string {
	if q.dies {
		return fmt.Sprintf("if node %s dies, %d of its containers with high availability cannot fail over: %s", q.node, p.Stuck, p.Reason)
	}
	return fmt.Sprintf("node %s cannot be emptied live: %s", q.node, p.Reason)
}

// affected lists the questions whose answer a change, which is applied, may have altered: failovers first.
func (tx *Txn) affected(ch change) (all []question) {
	a, nodes := tx.a, ch.nodes
	if nodes == nil || len(a.hosts) <= allNodes {
		nodes = slices.Collect(maps.Keys(a.hosts))
	} else {
		for _, node := range nodes {
			all = append(all, a.relying(node, ch.rules)...)
		}
		all = all[:min(len(all), maxRelying)]
	}
	for _, node := range nodes {
		all = append(all, question{node, true}, question{node, false})
	}
	all = slices.DeleteFunc(all, func(q question) bool { return a.hosts[q.node].State != cluster.NodeOnline })
	slices.SortFunc(all, question.compare)
	return slices.Compact(all)
}

func (q question) compare(o question) int {
	if q.dies == o.dies {
		return strings.Compare(q.node, o.node)
	} else if q.dies {
		return -1
	}
	return 1
}

// relying lists the questions whose last answer has counted on a node: all, or those for which it lacks that room now.
func (a *Allocator) relying(node string, all bool) (found []question) {
	lacks := func(x amount) bool {
		return all || a.model.Check(scheduler.Request{Need: cluster.Resources{CPUMilli: uint64(x[0]), MemoryBytes: uint64(x[1])},
			Load: scheduler.Load{Memory: x[2]}, Rules: cluster.Rules{Pool: a.hosts[node].Labels[cluster.PoolLabel]}}, node) != nil
	}
	a.shared.mu.Lock()
	defer a.shared.mu.Unlock()
	var most amount
	for _, x := range a.counted[node] {
		most = amount{max(most[0], x[0]), max(most[1], x[1]), max(most[2], x[2])}
	}
	if !lacks(most) {
		return nil
	}
	for q, x := range a.counted[node] {
		if lacks(x) {
			found = append(found, q)
		}
	}
	slices.SortFunc(found, question.compare)
	return found
}

func (s *shared) witnessTo(q question) witness {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *cmp.Or(s.witnesses[q], &witness{})
}

// placeSparing is [scheduler.Model.Place], but passes over nodes on which c would take the room of a failover if another will do.
func (tx *Txn) placeSparing(c scheduler.Container, q scheduler.Request) (string, error) {
	first, err := tx.a.model.Place(q)
	if err != nil || tx.a.taken.failsOver == 0 {
		return first, err
	}
	passed := map[string]string{}
	maps.Copy(passed, q.Refuse)
	c.Load, q.Refuse = q.Load, passed
	for node, tries := first, 0; err == nil && tries < maxDetours; tries++ {
		if !tx.crowds(c, node) {
			return node, nil
		}
		passed[node] = "kept for a failover"
		node, err = tx.a.model.Place(q)
	}
	return first, nil
}

// crowds tells whether c on a node would leave a failover that counts on it worse off.
func (tx *Txn) crowds(c scheduler.Container, node string) bool {
	a := tx.a
	if was, ok := a.model.Container(c.ID); ok {
		defer a.model.SetContainer(was)
	} else {
		defer a.model.RemoveContainer(c.ID)
	}
	c.Node = node
	a.model.SetContainer(c)
	return slices.ContainsFunc(a.relying(node, len(c.Rules.AntiAffinity) > 0), func(q question) bool {
		if !q.dies || a.hosts[q.node].State != cluster.NodeOnline {
			return false
		}
		tx.replans++
		return tx.replans > maxReplans || a.ask(q, Leeway{}).tight > a.witnessTo(q).tight
	})
}

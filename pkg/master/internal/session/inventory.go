package session

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Inventory is a decoded [cluster.Inventory], by CTID.
type Inventory struct {
	Taken   bool // the agent takes one
	Records map[string][]cluster.CopyRecord
	Lacks   map[string]cluster.Epoch
	Down    map[string]uint64
}

func decodeInventory(raw []byte) (Inventory, error) {
	if len(raw) == 0 {
		return Inventory{}, nil
	}
	var in cluster.Inventory
	if err := json.Unmarshal(raw, &in); err != nil {
		return Inventory{}, fmt.Errorf("inventory_json: %w", err)
	}
	if max(len(in.Records), len(in.Lacks), len(in.Down)) > maxCopies {
		return Inventory{}, fmt.Errorf("an inventory of more than %d copies", maxCopies)
	}
	out := Inventory{true, map[string][]cluster.CopyRecord{}, map[string]cluster.Epoch{}, in.Down}
	for _, r := range in.Records {
		if cluster.ValidateCTID(r.CTID) == nil { // else somebody has put a file among the records
			r.Damage = record.ClipText(r.Damage)
			out.Records[r.CTID] = append(out.Records[r.CTID], r)
		}
	}
	for _, name := range in.Lacks {
		out.Lacks[name.CTID] = name.Epoch
	}
	return out, nil
}

// RecordOf returns what the node has stored about its copy in a role.
func (r *Report) RecordOf(ctid string, role cluster.CopyRole) (cluster.CopyRecord, bool) {
	if r != nil {
		for _, rec := range r.Inventory.Records[ctid] {
			if rec.Role == role {
				return rec, true
			}
		}
	}
	return cluster.CopyRecord{}, false
}

// Lacks tells whether the node knows of c's present epoch and does not have its root, and whether its processes run all the same.
func (r *Report) Lacks(c cluster.Container) (lacks, runs bool) {
	rec, _ := r.RecordOf(c.CTID, cluster.HeldWithoutRoot)
	return r != nil && r.Inventory.Lacks[c.CTID] == c.Epoch && c.Epoch != 0, rec.Runs
}

// HoldsDown tells whether c's node has confirmed that c does not run, under a record by which it cannot start it. Nothing else
// makes a failover from a node with a lease safe.
func (r *Report) HoldsDown(c cluster.Container) bool {
	if lacks, runs := r.Lacks(c); c.Missing || runs {
		return lacks && !runs
	}
	if r == nil || c.Want != cluster.WantStopped || c.Task.Open || c.Migration != "" {
		return false
	}
	cp, _ := r.Find(c.CTID)
	heard, down := r.Inventory.Down[c.CTID]
	return cp.State == cluster.CopyStopped && cp.RunGen == c.RunGen || down && heard == c.RunGen
}

// Hosts is what the nodes have of c, for [takeover.List]. Those that only c's record names are silent.
func (s Snapshot) Hosts(st *store.State, c cluster.Container, now time.Time) (all []takeover.Host) {
	names := slices.Concat(slices.Collect(maps.Keys(s.Nodes)), c.Replica.Nodes(), c.KeptOn(), []string{c.Node})
	source := ""
	if m := record.OpenMigration(st.Migrations(), c); m != nil && m.Source != c.Node {
		source, names = m.Source, append(names, m.Source)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		n, _ := st.Nodes().Get(name)
		h, r := takeover.Host{Name: name, Silent: true, Source: name == source}, s.Nodes[name]
		if r != nil {
			h.Silent, h.Revives = !n.State.Reporting(), r.Inventory.Taken && st.FormatInForce() >= cluster.Format6
			h.Copies, h.Held, h.Kept, h.Records = r.CopiesOf(c.CTID), r.ReplicaOf(c.CTID, now), r.Replicas.Kept[c.CTID], r.Inventory.Records[c.CTID]
			for _, side := range r.Migrations {
				h.Source = h.Source || side.CTID == c.CTID && side.Role == RoleSource
			}
		}
		all = append(all, h)
	}
	return all
}

// LostVolumes names those of c's volumes whose files its copy on the node lacks. The root's name is empty.
func (r *Report) LostVolumes(c cluster.Container) []string {
	rec, _ := r.RecordOf(c.CTID, cluster.HeldInPart)
	return slices.DeleteFunc(slices.Clone(rec.Lost), func(name string) bool {
		_, has := c.Spec.Volume(name)
		return name != "" && !has
	})
}

// Outlived tells whether a node has another container with the CTID of one that was destroyed.
func (s Snapshot) Outlived(g cluster.Gone) bool {
	for _, r := range s.Nodes {
		if r != nil && slices.ContainsFunc(r.Inventory.Records[g.CTID], g.Spares) {
			return true
		}
	}
	return false
}

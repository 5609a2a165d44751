package migration

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// EnqueueWith is Enqueue for a caller that also moves the containers named in with. If affinity alone holds c, and all that hold it are
// among those, c goes ahead to a node that takes them all. moved is as for [Assume].
func (q *Queue) EnqueueWith(tx *placement.Txn, c cluster.Container, with []string, moved map[string]string, r Request, now time.Time) (cluster.Migration, error) {
	if len(c.Spec.Rules.Affinity) == 0 {
		return q.Enqueue(tx, c, r, now)
	}
	named := func(o cluster.Container) bool {
		return slices.Contains(with, o.CTID) || o.Name != "" && slices.Contains(with, o.Name)
	}
	free, mates := c, matesOf(tx.State(), c)
	free.Spec.Rules.Affinity = nil
	for i, o := range mates {
		mates[i].Node = cmp.Or(moved[o.CTID], o.Node)
	}
	for _, o := range mates { // follow those that have gone ahead
		ahead := r
		if ahead.Target = o.Node; o.Migration != "" {
			m, _ := tx.State().Migrations().Get(o.Migration)
			ahead.Target = m.Target
		}
		if r.Target == "" && ahead.Target != c.Node && named(o) {
			if _, err := q.Check(tx, free, ahead, now); err == nil {
				r = ahead
			}
		}
	}
	_, refused := q.Check(tx, c, r, now)
	if refused == nil {
		return q.Enqueue(tx, c, r, now)
	}
	if _, err := q.Check(tx, free, r, now); err != nil {
		return cluster.Migration{}, err
	}
	mates = slices.DeleteFunc(mates, func(o cluster.Container) bool { return o.Node == r.Target || o.Migration != "" })
	var missing []string
	for _, o := range mates {
		if !named(o) {
			missing = append(missing, record.Label(o))
		}
	}
	if len(missing) > 0 {
		return cluster.Migration{}, rpcerr.Refuse("container %s: its affinity (%s) keeps it with %s; move them together: 'migrate %s'",
			record.Label(c), strings.Join(c.Spec.Rules.Affinity, ", "), strings.Join(missing[:min(len(missing), maxNamed)], ", "), list(c, mates))
	}
	if len(mates) == 0 {
		return cluster.Migration{}, refused
	}
	var err error
	if r.Target, err = q.targetOfGroup(tx, append(mates, c), free, r, now); err != nil {
		return cluster.Migration{}, err
	}
	return q.Enqueue(tx, c, r, now)
}

// Assume makes a dry run count with earlier moves, given as nodes by CTID, and returns c as it would be. queued: they would not have ended.
func Assume(tx *placement.Txn, c cluster.Container, moved map[string]string, queued bool) (cluster.Container, error) {
	for ctid, node := range moved {
		o, exists := tx.State().Containers().Get(ctid)
		switch n, known := tx.State().Nodes().Get(node); {
		case !exists || !known:
		case queued && ctid == c.CTID:
			return c, rpcerr.RefuseForNow("container %s: it would be migrating already", record.Label(c))
		case queued:
			tx.Plan(o, node)
		default:
			o.Node, o.BootID = node, n.BootID
			if tx.Hold(o); ctid == c.CTID {
				c = o
			}
		}
	}
	return c, nil
}

// targetOfGroup tries the nodes that would take the group's last member by itself, best first. On success all but that member are planned there.
func (q *Queue) targetOfGroup(tx *placement.Txn, group []cluster.Container, alone cluster.Container, r Request, now time.Time) (string, error) {
	var first error
	excluded := map[string]string{}
	maps.Copy(excluded, r.Exclude)
	for r.Exclude = excluded; ; {
		m, err := q.Check(tx, alone, r, now)
		if err != nil {
			return "", cmp.Or(first, err)
		}
		one := r
		one.Target = m.Target
		if err = q.planGroup(tx, group, one, now); err == nil || r.Target != "" {
			return m.Target, err
		}
		first, excluded[m.Target] = cmp.Or(first, err), "not for its whole group"
	}
}

func (q *Queue) planGroup(tx *placement.Txn, group []cluster.Container, r Request, now time.Time) error {
	for _, c := range group {
		tx.Plan(c, r.Target)
	}
	for i, c := range group {
		tx.Unplan(c.CTID)
		if _, err := q.Check(tx, c, r, now); err != nil {
			for _, c := range group {
				tx.Unplan(c.CTID)
			}
			return rpcerr.Because(err, "its affinity group cannot go to %s as a whole: %s: %s", r.Target, record.Label(c), rpcerr.Message(err))
		}
		if i < len(group)-1 {
			tx.Plan(c, r.Target)
		}
	}
	return nil
}

// matesOf returns the containers that affinity ties to c, directly or through others.
func matesOf(st *store.State, c cluster.Container) (mates []cluster.Container) {
	rest := slices.Collect(st.Containers().Where(func(o *cluster.Container) bool {
		return o.CTID != c.CTID && len(o.Spec.Rules.Affinity) > 0 && o.State != cluster.ContainerDestroying
	}))
	for groups := slices.Clone(c.Spec.Rules.Affinity); len(groups) > 0; groups = groups[1:] {
		rest = slices.DeleteFunc(rest, func(o cluster.Container) bool {
			tied := slices.Contains(o.Spec.Rules.Affinity, groups[0])
			if tied {
				mates, groups = append(mates, o), append(groups, o.Spec.Rules.Affinity...)
			}
			return tied
		})
	}
	return mates
}

// maxNamed is how many containers a refusal names.
const maxNamed = 20

// list writes the operand of migrate.
func list(c cluster.Container, mates []cluster.Container) string {
	names := []string{cmp.Or(c.Name, c.CTID)}
	for _, o := range mates[:min(len(mates), maxNamed)] {
		names = append(names, cmp.Or(o.Name, o.CTID))
	}
	if len(mates) > maxNamed {
		names = append(names, "...")
	}
	return strings.Join(names, ",")
}

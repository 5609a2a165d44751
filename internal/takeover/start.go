package takeover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
)

// Start has c go on from cp, which is one of all and lies on the node to or on shared storage. Every other copy that may be newer is kept.
func Start(c *cluster.Container, cp Copy, all []Copy, to cluster.Node, now time.Time) (cluster.FailoverPlan, error) {
	was, isReplica := *c, cp.Role == cluster.HeldAsReplica
	p := cluster.FailoverPlan{CTID: c.CTID, From: c.Node, To: to.Name, Source: cluster.FromReplica, Copy: cp.ID, Age: cp.Age, Loss: cp.Age}
	p.Warn(cluster.CodeOlderData, cp.Notes...)
	if rec := cp.Record; rec != nil {
		cp.Origin = cluster.Origin{Template: rec.Spec.Template, Digest: rec.Digest}
	}
	if isReplica || cp.Kind == cluster.FromKept {
		p.Warn(cluster.CodeOlderData, TakeOrigin(c, cp.Origin, Instant(cp.Age, now))...)
	}
	for _, o := range all {
		c.Epoch = max(c.Epoch, o.Epoch)
	}
	c.Kept = slices.DeleteFunc(slices.Clone(c.Kept), func(k cluster.KeptCopy) bool { return k.Node == to.Name && k.Standby })
	switch i := c.KeptAs(to.Name, cp.Epoch); {
	case cp.Kind == cluster.FromStorage:
		p.Source, c.Kept = cluster.FromStorage, slices.Clone(was.Kept)
	case isReplica:
	case i >= 0:
		c.Kept[i].Drop = false
	default:
		c.Kept = append(c.Kept, cluster.KeptCopy{Node: to.Name, Epoch: cp.Epoch, At: now, Found: true})
	}
	ownerHasAll := len(c.Given) == 0 && slices.ContainsFunc(all, func(o Copy) bool { return o.Kind == cluster.FromOwner && o.Problem == "" })
	for _, o := range all {
		if (o.Kind == cluster.FromReplica || o.Kind == cluster.FromRetained) && o.Node != cp.Node && !ownerHasAll && !c.KeepsStandby(o.Node) {
			c.Kept = append(c.Kept, cluster.KeptCopy{Node: o.Node, Epoch: c.Epoch, At: now, Standby: true})
		}
	}
	failover.Promote(c, to, failover.Promotion{FailoverPlan: p}, now)
	if !ownerHasAll {
		c.Kept[len(c.Kept)-1].From = 1 // also replicas that no record names
	}
	if isReplica {
		p.Warn(cluster.CodeOlderData, TakeGiven(c, cp.Volumes)...)
	}
	shared := cp.Record != nil && cp.Record.Spec.AllShared() // a node has only links to it, and makes no volumes when it takes it over
	if shared && len(cp.Missing) > 0 {
		p.Warn(cluster.CodeLeftOut, "it goes on without its volume "+strings.Join(cp.Missing, ", "))
		cp.Missing = nil
	}
	notes, err := takeOlderFiles(c, cp)
	if (cp.Kind == cluster.FromKept || cp.Kind == cluster.FromFound) && c.IsSuspended() && c.Suspended.ID != was.Suspended.ID && c.Spec.SharedStorage() != "" {
		c.Suspended, notes = cluster.Snapshot{}, append(notes, "its saved memory is discarded, since its files on shared storage may have changed")
	}
	if c.Given = nil; isReplica {
		c.Snapshots, c.Suspended, c.Replica.Damaged = nil, cluster.Snapshot{}, cp.Doubtful
	} else if shared {
		c.Replica.EndPromotion()
	} else {
		c.Replica.Kept = cluster.CopyName{CTID: c.CTID, Epoch: cp.Epoch}
	}
	p.Warn(cluster.CodeLeftOut, append(notes, gaps(was, *c, cp)...)...)
	c.Failover.Data = strings.Join(append([]string{p.Data()}, p.Warnings...), "; ")
	c.Diagnostic, c.Reason = cluster.Diagnose(cluster.CodeTakenOver, cluster.ContainerRef(c.CTID)), fmt.Sprintf("taken over from %s by %s with %s", was.Node, to.Name, c.Failover.Data)
	return p, err
}

// gaps names what the container was does not get from cp.
func gaps(was, is cluster.Container, cp Copy) (out []string) {
	for _, name := range cp.Missing {
		if v, _ := was.Spec.Volume(name); v.Storage == "" {
			out = append(out, "the copy lacks the volume "+name+", which is created empty")
		}
	}
	for _, s := range was.Snapshots {
		if has, _ := is.FindSnapshot(s.Name); has.ID != s.ID {
			out = append(out, "the copy lacks the snapshot "+s.Name)
		}
	}
	if was.IsSuspended() && was.Suspended.ID != is.Suspended.ID {
		out = append(out, "the copy lacks its saved memory")
	}
	if shared := was.Spec.SharedStorage(); shared != "" && shared != cp.Place {
		out = append(out, "its files on the storage "+shared+" stay as they are")
	}
	if is.Spec.UsesHost() {
		out = append(out, "it gets the bind mounts and devices of "+is.Node)
	}
	return out
}

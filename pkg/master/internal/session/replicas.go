package session

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
)

// Replicas is a decoded [cluster.ReplicaReports], by CTID.
type Replicas struct {
	Held map[string]cluster.HeldReplica
	Sent map[string]cluster.SentReplica
	Kept map[string][]cluster.KeptReport
}

func decodeReplicas(raw []byte) (Replicas, error) {
	if len(raw) == 0 {
		return Replicas{}, nil
	}
	var r cluster.ReplicaReports
	if err := json.Unmarshal(raw, &r); err != nil {
		return Replicas{}, fmt.Errorf("replicas_json: %w", err)
	}
	if max(len(r.Held), len(r.Sent), len(r.Kept)) > maxCopies {
		return Replicas{}, fmt.Errorf("more than %d replicas", maxCopies)
	}
	out := Replicas{map[string]cluster.HeldReplica{}, map[string]cluster.SentReplica{}, map[string][]cluster.KeptReport{}}
	var err error
	for _, h := range r.Held {
		h.Error, h.Damage = record.ClipText(h.Error), record.ClipText(h.Damage)
		out.Held[h.CTID], err = h, cmp.Or(err, cluster.ValidateCTID(h.CTID))
	}
	for _, s := range r.Sent {
		s.Error = record.ClipText(s.Error)
		out.Sent[s.CTID] = s
	}
	slices.SortFunc(r.Kept, func(a, b cluster.KeptReport) int { return cmp.Compare(a.Epoch, b.Epoch) })
	for _, k := range r.Kept {
		k.Path = record.ClipText(k.Path)
		out.Kept[k.CTID], err = append(out.Kept[k.CTID], k), cmp.Or(err, cluster.ValidateCTID(k.CTID))
	}
	return out, err
}

// essence leaves out what every round changes.
func (r Replicas) essence() string {
	if len(r.Held)+len(r.Kept) == 0 {
		return ""
	}
	held := maps.Clone(r.Held)
	for ctid, h := range held {
		h.Age = min(max(h.Age, -1), 0)
		held[ctid] = h
	}
	return fmt.Sprint(held, r.Kept)
}

// ReplicaOf returns the node's replica of a container with its age at now; the zero value if it has reported none.
func (r *Report) ReplicaOf(ctid string, now time.Time) cluster.HeldReplica {
	if r == nil {
		return cluster.HeldReplica{}
	}
	h := r.Replicas.Held[ctid]
	if h.Complete && h.Age >= 0 {
		h.Age += max(now.Sub(r.At), 0)
	}
	return h
}

// Standby names the node's replicas and kept copies, in no order.
func (r *Report) Standby() (names []cluster.CopyName) {
	if r == nil {
		return nil
	}
	for _, h := range r.Replicas.Held {
		names = append(names, h.CopyName)
	}
	for _, kept := range r.Replicas.Kept {
		names = append(names, kept[len(kept)-1].CopyName)
	}
	return names
}

// Has tells whether the node has reported the container itself, complete and at its present epoch.
func (r *Report) Has(c cluster.Container) bool {
	own, there := r.Find(c.CTID)
	return there && own.Epoch >= c.Epoch && (own.State == cluster.CopyRunning || own.State == cluster.CopyStopped && len(r.LostVolumes(c)) == 0)
}

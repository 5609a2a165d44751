// Package takeover lists what nodes have of a container, and changes its record so that it goes on from any of that. It is pure: the masters
// act on it, and model/recovery searches it for dead ends.
package takeover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Host is what one node has last reported of a container.
type Host struct {
	Name    string
	Silent  bool
	Revives bool // it can make the container from a kept copy
	Source  bool // of a migration that has moved the container away

	Copies  []cluster.CopyInfo
	Held    cluster.HeldReplica // with its age now
	Kept    []cluster.KeptReport
	Records []cluster.CopyRecord
}

func (h Host) record(role cluster.CopyRole, e cluster.Epoch) (cluster.CopyRecord, bool) {
	for _, r := range h.Records {
		if r.Role == role && r.Epoch == e {
			return r, true
		}
	}
	return cluster.CopyRecord{}, false
}

// Copy is an entry of [List].
type Copy struct {
	cluster.ContainerCopy
	Role   cluster.CopyRole // empty: no node has reported it
	Epoch  cluster.Epoch
	Record *cluster.Container // nil: not known
	Origin cluster.Origin     // of its root; zero: not known
	// Doubtful: it is taken only if an operator names it.
	Doubtful bool
	// Busy: it is complete, and its Problem ends when its node has cleaned up.
	Busy bool
}

// List names every copy of c on the hosts, of which the owner must be one. moved is the time since the commit of c's migration, or negative.
func List(c cluster.Container, hosts []Host, moved time.Duration, now time.Time) (all []Copy) {
	for _, h := range hosts {
		some := slices.Concat(containers(c, h, moved, now), replica(c, h), kept(c, h, now))
		for _, cp := range append(some, unreported(c, h, some)...) {
			if cp.Node, cp.ID = h.Name, cp.Kind+":"+h.Name; cp.Kind == cluster.FromKept {
				cp.ID += fmt.Sprintf("/%d", cp.Epoch)
			}
			if cp.Record != nil && Replaces(c, *cp.Record) {
				cp.Doubtful, cp.Notes = true, append(cp.Notes, Foreign(c, *cp.Record))
			}
			if h.Silent {
				cp.Problem = "node " + h.Name + " does not report"
			}
			if cp.Role != "" {
				cp.Missing = cluster.HeldReplica{Volumes: cp.Volumes}.Lacks(confirmed(c).Spec)
			}
			all = append(all, cp)
		}
	}
	slices.SortStableFunc(all, func(a, b Copy) int {
		return cmp.Or(cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(uint64(a.Age), uint64(b.Age)))
	})
	return all
}

// Whole tells whether a copy in this state has all of a container's files.
func Whole(cp cluster.CopyInfo) bool {
	return cp.State == cluster.CopyRunning || cp.State == cluster.CopyStopped || cp.State == cluster.CopyFrozen || cp.State == cluster.CopyFailed && cp.Epoch == 0
}

// VolumeNames lists the volumes beside the root.
func VolumeNames(s cluster.Spec) (names []string) {
	for _, v := range s.Volumes {
		names = append(names, v.Name)
	}
	return names
}

func containers(c cluster.Container, h Host, moved time.Duration, now time.Time) (all []Copy) {
	for _, held := range h.Copies {
		rec, described := h.record(cluster.HeldAsContainer, held.Epoch)
		spec := cmp.Or(rec.Container, new(confirmed(c))).Spec
		if !Whole(held) || spec.AllShared() && c.Spec.AllShared() {
			continue
		}
		cp := Copy{Role: cluster.HeldAsContainer, Epoch: held.Epoch, Record: rec.Container}
		cp.Kind, cp.Age, cp.Volumes = cluster.FromFound, -1, VolumeNames(spec)
		switch {
		case held.Epoch < c.Epoch && c.KeptAs(h.Name, held.Epoch) >= 0:
			cp.Kind, cp.Age = cluster.FromKept, keptAge(c, h.Name, held.Epoch, now)
		case c.Adopt:
		case h.Name == c.Node:
			cp.Kind, cp.Age = cluster.FromOwner, 0
		case h.Source:
			cp.Kind, cp.Age = cluster.FromSource, moved
		}
		part, _ := h.record(cluster.HeldInPart, held.Epoch)
		if cp.Volumes = slices.DeleteFunc(cp.Volumes, func(name string) bool { return slices.Contains(part.Lost, name) }); slices.Contains(part.Lost, "") {
			cp.Problem = "the image of its root is gone"
		} else if len(cp.Volumes) < len(spec.Volumes) && cp.Kind == cluster.FromOwner {
			cp.Problem = "the files of a volume are gone"
		}
		if cp.Kind != cluster.FromOwner && h.Revives && !described && held.Epoch != 0 {
			cp.Problem = undescribed
		}
		all = append(all, cp)
	}
	return all
}

const undescribed = "its node has yet to describe it; try again in a moment"

func replica(c cluster.Container, h Host) []Copy {
	if h.Held.Epoch == 0 {
		return nil
	}
	rec, _ := h.record(cluster.HeldAsReplica, h.Held.Epoch)
	cp := Copy{Role: cluster.HeldAsReplica, Epoch: h.Held.Epoch, Record: rec.Container, Origin: h.Held.Origin}
	cp.Kind, cp.Age, cp.Volumes = standbyKind(c, h.Name), h.Held.Age, h.Held.Volumes
	switch {
	case !h.Held.Complete:
		cp.Age, cp.Problem = -1, "it is not complete"
	case len(h.Copies) > 0 && h.Name != c.Node:
		cp.Busy, cp.Problem = !h.Silent, "its node has not cleaned up after its last move yet"
	case h.Held.Damage != "":
		if cp.Doubtful, cp.Notes = true, []string{"it may be damaged: " + h.Held.Damage}; !h.Revives {
			cp.Problem = TooOld(h.Name)
		}
	case !h.Held.Of(c) && !c.Adopt:
		cp.Notes = []string{"it is from before the last failover or restore"}
	}
	return []Copy{cp}
}

func standbyKind(c cluster.Container, node string) string {
	if node == c.Replica.Retained {
		return cluster.FromRetained
	}
	return cluster.FromReplica
}

func kept(c cluster.Container, h Host, now time.Time) (all []Copy) {
	for _, k := range h.Kept {
		rec, described := h.record(cluster.HeldAsKept, k.Epoch)
		cp := Copy{Role: cluster.HeldAsKept, Epoch: k.Epoch, Record: rec.Container}
		cp.Kind, cp.Place, cp.Age, cp.Volumes, cp.Problem = cluster.FromKept, k.Path, keptAge(c, h.Name, k.Epoch, now), rec.Volumes, rec.Damage
		if slices.ContainsFunc(h.Kept, func(o cluster.KeptReport) bool {
			return o.Epoch > k.Epoch && c.KeptAs(h.Name, o.Epoch) == c.KeptAs(h.Name, k.Epoch)
		}) {
			cp.Age = -1 // the entry's time is the later one's
		}
		if !h.Revives {
			cp.Role, cp.Problem = "", TooOld(h.Name)
		} else if !described {
			cp.Role, cp.Problem = "", undescribed
		}
		all = append(all, cp)
	}
	return all
}

// TooOld says why a node cannot go on from a copy that is no replica.
func TooOld(node string) string {
	return "starting it needs upgraded masters, and an upgraded agent on " + node
}

func keptAge(c cluster.Container, node string, e cluster.Epoch, now time.Time) time.Duration {
	if i := c.KeptAs(node, e); i >= 0 && !c.Kept[i].Found && !c.Kept[i].Standby && e >= max(c.FirstEpoch, 1) {
		return max(now.Sub(c.Kept[i].At), -1)
	}
	return -1
}

// unreported lists what a host has by the masters' records, but not by its report.
func unreported(c cluster.Container, h Host, reported []Copy) (all []Copy) {
	add := func(kind string, e cluster.Epoch, is func(Copy) bool) {
		if !slices.ContainsFunc(reported, is) {
			all = append(all, Copy{ContainerCopy: cluster.ContainerCopy{Kind: kind, Age: -1, Problem: "node " + h.Name + " does not have its files"}, Epoch: e})
		}
	}
	inPlace := func(cp Copy) bool { return cp.Role == cluster.HeldAsContainer }
	if h.Name == c.Node && !c.Spec.AllShared() {
		add(cluster.FromOwner, c.Epoch, inPlace)
	} else if h.Source && h.Silent && !c.Spec.AllShared() {
		add(cluster.FromSource, 0, inPlace)
	}
	if slices.Contains(c.Replica.Nodes(), h.Name) || c.KeepsStandby(h.Name) && h.Silent {
		add(standbyKind(c, h.Name), 0, func(cp Copy) bool { return cp.Role == cluster.HeldAsReplica })
	}
	for i, k := range c.Kept {
		if k.Node == h.Name && !k.Standby && !k.Drop {
			add(cluster.FromKept, k.Epoch, func(cp Copy) bool { return cp.Kind == cluster.FromKept && c.KeptAs(h.Name, cp.Epoch) == i })
		}
	}
	return all
}

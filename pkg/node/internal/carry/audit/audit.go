// Package audit compares all that the kernel shows of a container at the source, just before its dump, with the restored copy.
//
// It knows nothing of how state is carried. It reads every file and line that it finds, and replaces only what names a thing on one host:
// pids, inode numbers, mount ids. Any difference fails the migration unless the table in allowed.go lists it.
package audit

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Name is that of the unit.
const Name = "audit"

// Host is what the audit has to know of the container's place on one host.
type Host struct {
	Provided []string // mount points of file systems that the host provides, besides the root
	Cgroup   string   // the path of the cgroup that is its root
	CPUs     string   // the list of processors that the container may use; empty: all
}

// Unit brings the source's facts to the target.
type Unit struct {
	Source Facts
	// Network has the facts that an agent of 8d99bff0 or earlier neither sends nor reads.
	Network Facts
	Usual   Usual // of the source
	host    func() Host
}

// NewUnit calls host each time it reads the container.
func NewUnit(host func() Host) *Unit { return &Unit{host: host} }

// Name implements [carry.Unit].
func (*Unit) Name() string { return Name }

// Seized implements [carry.Examiner].
func (u *Unit) Seized(g *carry.Guest) (err error) {
	if u.Source, u.Usual, err = read(g, u.host(), nil); err == nil {
		u.Network, err = readNetwork(g)
	}
	return uncarried(err)
}

// Restore implements [carry.Restorer].
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Finished {
		return nil
	}
	target, usual, err := read(g, u.host(), g.Container.Spec.Binds)
	if err != nil {
		return uncarried(err)
	}
	found := compare(u.Source, target, [2]Usual{u.Usual, usual})
	if u.Network != nil {
		if target, err = readNetwork(g); err != nil {
			return uncarried(err)
		}
		found = append(found, compare(u.Network, target, [2]Usual{})...)
	}
	if len(found) > 0 {
		return uncarried(found)
	}
	return nil
}

func uncarried(err error) error { return diag.Mark(cluster.BlockerUncarried, cluster.Ref{}, err) }

// Facts are values by subject and field. A subject is a thread, a mapping, a descriptor and so on; a field is like "status/Umask".
type Facts map[string]map[string]string

// difference is one field of one subject.
type difference struct {
	subject, field string
	was, is        string
	source, target map[string]string // all fields of the subject
	subjects       Facts             // all of the source
	usual          [2]Usual          // of the source and of the target
	movedVDSO      map[string]bool   // see [movedVDSOs]
}

const (
	absent   = "(none)"   // the value of a field that one side lacks
	presence = "presence" // the field of a subject that one side lacks
)

func (d difference) String() string {
	switch {
	case d.field != presence && d.source["fd"] != "":
		return fmt.Sprintf("%q (%s): %s was %.120q, is %.120q", d.subject, fileKind(d.source), d.field, d.was, d.is)
	case d.field != presence:
		return fmt.Sprintf("%q: %s was %.120q, is %.120q", d.subject, d.field, d.was, d.is)
	case d.target == nil:
		return fmt.Sprintf("%q is missing (%.200q)", d.subject, summary(d.source))
	}
	return fmt.Sprintf("%q is new (%.200q)", d.subject, summary(d.target))
}

// fileKind says what a descriptor is open on.
func fileKind(fields map[string]string) string {
	if domain := fields["getsockopt/SO_DOMAIN"]; domain != "" {
		return fmt.Sprintf("socket of domain %s, type %s", domain, fields["getsockopt/SO_TYPE"])
	}
	return fmt.Sprintf("%.120q", fields["fd"])
}

func summary(fields map[string]string) string {
	var parts []string
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		parts = append(parts, path.Base(field)+"="+fields[field])
	}
	return strings.Join(parts, " ")
}

type differences []difference

// Error shows the first difference in each field, so that one cause does not hide another.
func (all differences) Error() string {
	const most = 8
	var shown []string
	fields, subjects := map[string]bool{}, map[string]int{}
	for _, d := range all {
		if len(shown) < most && (d.field == presence || !fields[d.field]) && subjects[d.subject] < 3 {
			shown, fields[d.field] = append(shown, d.String()), true
			subjects[d.subject]++
		}
	}
	return fmt.Sprintf("the restored container has %d difference(s): %s", len(all), strings.Join(shown, "; "))
}

func compare(source, target Facts, usual [2]Usual) (found differences) {
	moved := movedVDSOs(source, target)
	for _, subject := range union(source, target) {
		d := difference{subject: subject, source: source[subject], target: target[subject], subjects: source, usual: usual, movedVDSO: moved}
		if d.source == nil || d.target == nil {
			if d.field = presence; !allowed(d) {
				found = append(found, d)
			}
			continue
		}
		if maps.Equal(d.source, d.target) {
			continue
		}
		for _, d.field = range union(d.source, d.target) {
			if d.was, d.is = valueOf(d.source, d.field), valueOf(d.target, d.field); d.was != d.is && !allowed(d) {
				found = append(found, d)
			}
		}
	}
	return found
}

func valueOf(fields map[string]string, field string) string {
	if value, ok := fields[field]; ok {
		return value
	}
	return absent
}

func union[M ~map[string]V, V any](a, b M) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.SortFunc(keys, cmp.Compare)
	return slices.Compact(keys)
}

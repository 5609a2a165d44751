package foreign

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// IDMap says which IDs of its host a container's users and groups have. Of two spans for one ID the first counts.
type IDMap []cluster.IDSpan

// shiftedBy is the map of a container whose root is the host's base.
func shiftedBy(base uint32) IDMap {
	return IDMap{{Host: base, Count: cluster.IDRange}, {Group: true, Host: base, Count: cluster.IDRange}}
}

// add reads u or g, and the first ID in the guest, the first on the host and their number.
func (m *IDMap) add(fields ...string) error {
	malformed := errors.New("not u or g and three numbers")
	if len(fields) != 4 || fields[0] != "u" && fields[0] != "g" {
		return malformed
	}
	s := cluster.IDSpan{Group: fields[0] == "g"}
	for i, to := range []*uint32{&s.Guest, &s.Host, &s.Count} {
		n, err := strconv.ParseUint(fields[i+1], 10, 32)
		if err != nil {
			return malformed
		}
		*to = uint32(n)
	}
	if *m = append(*m, s); len(*m) > maxSpans {
		return errors.New("it has more ranges of IDs than the kernel takes")
	}
	return nil
}

// maxSpans is the kernel's limit, for users and groups together.
const maxSpans = 2 * 340

// incusIDs reads volatile.idmap.current.
func incusIDs(v string) (m IDMap, _ error) {
	var all []struct {
		Isuid, Isgid           bool
		Hostid, Nsid, Maprange uint32
	}
	if json.Unmarshal([]byte(v), &all) != nil || len(all) > maxSpans {
		return nil, errors.New("not a list of ranges of IDs")
	}
	for _, r := range all {
		for _, group := range []bool{false, true} {
			if group && r.Isgid || !group && r.Isuid {
				m = append(m, cluster.IDSpan{Group: group, Guest: r.Nsid, Host: r.Hostid, Count: r.Maprange})
			}
		}
	}
	return m, nil
}

// ObserveIDs takes the uid_map and gid_map of the running container, since an included file may hold its map.
func (c *Container) ObserveIDs(users, groups string) error {
	if c.IDs, c.Spec.Privileged = nil, slices.Equal(strings.Fields(users), []string{"0", "0", "4294967295"}); c.Spec.Privileged {
		return nil
	}
	for _, kind := range [][2]string{{"u ", users}, {"g ", groups}} {
		for line := range strings.Lines(kind[1]) {
			if err := c.IDs.add(strings.Fields(kind[0] + line)...); err != nil {
				return err
			}
		}
	}
	return nil
}

// ObserveOwner takes the owner of the root's programs. One that is shifted shows a map that is in an included file.
func (c *Container) ObserveOwner(owner uint32) {
	if c.Format == LXC && c.Spec.Privileged && owner >= cluster.IDRange {
		c.Spec.Privileged = false
	}
}

// Guest returns the ID that the container sees for one of its host.
func (m IDMap) Guest(id uint32, group bool) uint32 {
	for _, r := range m {
		if r.Group == group && id >= r.Host && id-r.Host < r.Count {
			return id - r.Host + r.Guest
		}
	}
	return fstree.Nobody
}

// ranges returns the map as [cluster.Bind.IDRanges]: without the IDs that no container has here.
func (m IDMap) ranges() string {
	var all []cluster.IDSpan
	for _, group := range []bool{false, true} {
		edges := []uint32{0, cluster.IDRange}
		for _, r := range m {
			edges = append(edges, min(r.Guest, cluster.IDRange), uint32(min(uint64(r.Guest)+uint64(r.Count), cluster.IDRange)))
		}
		slices.Sort(edges)
		edges = slices.Compact(edges)
		for i, id := range edges[:len(edges)-1] {
			at := slices.IndexFunc(m, func(r cluster.IDSpan) bool { return r.Group == group && id >= r.Guest && id-r.Guest < r.Count })
			if at < 0 {
				continue
			}
			s := cluster.IDSpan{Group: group, Guest: id, Host: m[at].Host + id - m[at].Guest, Count: edges[i+1] - id}
			if n := len(all) - 1; n >= 0 && all[n].Group == group && all[n].Guest+all[n].Count == s.Guest && all[n].Host+all[n].Count == s.Host {
				all[n].Count += s.Count
			} else {
				all = append(all, s)
			}
		}
	}
	return cluster.FormatIDRanges(all)
}

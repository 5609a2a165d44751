package cluster

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

const maxIDSpans = 32

// flagIDRanges names [Bind.IDRanges] among [Requirements.Parameters].
const flagIDRanges = "bind with idmap=RANGES"

// IDSpan says which IDs of the host some users or groups of a container have in a bind mount.
type IDSpan struct {
	Group              bool
	Guest, Host, Count uint32
}

// ParseIDRanges reads [Bind.IDRanges]: the host's ID for the container's root, from which all others follow, or
// u|g|b:GUEST:HOST:COUNT for users, groups or both, joined by +.
func ParseIDRanges(text string) (all []IDSpan, _ error) {
	invalid := func(why string) ([]IDSpan, error) {
		return nil, &InvalidError{"idmap", text, why, "for example 100000, or b:0:100000:1000+b:1000:1000:1"}
	}
	long := text
	if AllDigits(text) {
		long = fmt.Sprintf("b:0:%s:%d", text, IDRange)
	}
	if strings.Count(long, "+") >= maxIDSpans {
		return invalid(fmt.Sprintf("more than %d ranges", maxIDSpans))
	}
	for part := range strings.SplitSeq(long, "+") {
		fields := strings.Split(part, ":")
		var n [3]uint64
		valid := len(fields) == 4 && slices.Contains([]string{"u", "g", "b"}, fields[0])
		for i := 0; valid && i < len(n); i++ {
			var err error
			n[i], err = strconv.ParseUint(fields[i+1], 10, 32)
			valid = err == nil
		}
		if !valid {
			return invalid("not no, an ID, or ranges u|g|b:GUEST:HOST:COUNT")
		}
		if n[2] == 0 || n[0]+n[2] > IDRange || n[1]+n[2] > math.MaxUint32 {
			return invalid(fmt.Sprintf("a range is empty, or goes beyond the container's %d IDs or the host's", IDRange))
		}
		for _, kind := range strings.Replace(fields[0], "b", "ug", 1) {
			s := IDSpan{kind == 'g', uint32(n[0]), uint32(n[1]), uint32(n[2])}
			if slices.ContainsFunc(all, s.overlaps) {
				return invalid("its ranges overlap")
			}
			all = append(all, s)
		}
	}
	return all, nil
}

func (s IDSpan) overlaps(o IDSpan) bool {
	return s.Group == o.Group && (s.Guest < o.Guest+o.Count && o.Guest < s.Guest+s.Count || s.Host < o.Host+o.Count && o.Host < s.Host+s.Count)
}

// FormatIDRanges is the inverse of [ParseIDRanges], but for the order of the spans.
func FormatIDRanges(all []IDSpan) string {
	var parts []string
	for _, s := range all {
		kind, both := "u", slices.Contains(all, IDSpan{!s.Group, s.Guest, s.Host, s.Count})
		switch {
		case both && len(all) == 2 && s.Guest == 0 && s.Count == IDRange:
			return strconv.FormatUint(uint64(s.Host), 10)
		case both && s.Group:
			continue
		case both:
			kind = "b"
		case s.Group:
			kind = "g"
		}
		parts = append(parts, fmt.Sprintf("%s:%d:%d:%d", kind, s.Guest, s.Host, s.Count))
	}
	return strings.Join(parts, "+")
}

// UsesIDRanges tells whether a bind mount has [Bind.IDRanges].
func (s Spec) UsesIDRanges() bool {
	return slices.ContainsFunc(s.Binds, func(b Bind) bool { return b.IDRanges != "" })
}

// LostIDMap refuses a bind mount without a map of IDs whose directory or mount point has had one, and returns that earlier mount.
func (s Spec) LostIDMap(was Spec) (Bind, error) {
	for _, b := range s.Binds {
		if b.IDRanges != "" || b.NoIDMap || slices.ContainsFunc(was.Binds, func(o Bind) bool {
			return o.Source == b.Source && o.MountPoint == b.MountPoint && o.IDRanges == ""
		}) {
			continue
		}
		for _, o := range was.Binds {
			if o.IDRanges != "" && o.IDRanges != "0" && (o.Source == b.Source || o.MountPoint == b.MountPoint) {
				return o, fmt.Errorf("the bind mount at %s has no ID map, so the node's root would be the container's there, but %s has had idmap=%s; "+
					"give that or 0 as its idmap (id_ranges in JSON)", b.MountPoint, o.Source, o.IDRanges)
			}
		}
	}
	return Bind{}, nil
}

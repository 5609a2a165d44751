package audit

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// mount is a line of mountinfo.
type mount struct {
	id, parent, device, root, point, options string
	propagation                              []string
	kind, source, superOptions               string
}

func parseMounts(text string) (all []mount, err error) {
	for line := range strings.Lines(text) {
		before, after, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " - ")
		f, g := strings.Split(before, " "), strings.SplitN(after, " ", 3)
		if len(f) < 6 || len(g) < 3 {
			return nil, fmt.Errorf("malformed line in mountinfo: %q", line)
		}
		all = append(all, mount{f[0], f[1], f[2], f[3], f[4], f[5], f[6:], g[0], g[1], g[2]})
	}
	return all, nil
}

// readMounts records the mounts that a thread sees, unless one with the same namespace and root has come before.
func (r *reader) readMounts(t thread, namespace string) error {
	root, _ := os.Readlink(t.path("root"))
	if r.name([2]string{namespace, root}, t.name) != t.name {
		return nil
	}
	text, err := proc.Read(t.host, "mountinfo")
	if err != nil {
		return err
	}
	all, err := parseMounts(text)
	if err != nil {
		return err
	}
	byID := map[string]mount{}
	for _, m := range all {
		byID[m.id] = m
		if t.host == r.guest.Init && (m.point == "/" || slices.Contains(r.host.Provided, m.point)) {
			r.provided = append(r.provided, m)
		}
	}
	// Several mounts may have one path, but not with the same chain of parents.
	names := map[string]string{}
	for _, m := range all {
		chain := m.point
		for p, n := byID[m.parent], 0; p.id != "" && p.point != "/" && n < len(all); p, n = byID[p.parent], n+1 {
			chain += " on " + p.point
		}
		if m.point == "/" && byID[m.parent].point == "/" {
			chain += " on /"
		}
		names[m.id] = t.name + " mount " + chain
	}
	slices.SortStableFunc(all, func(a, b mount) int { return strings.Compare(names[a.id], names[b.id]) })
	for _, m := range all {
		if r.mounts[m.id] == "" {
			r.mounts[m.id] = names[m.id]
		}
		r.readMount(m, names[m.id])
	}
	return nil
}

func (r *reader) readMount(m mount, name string) {
	type (
		device string
		group  string
	)
	s := r.subject(name)
	for _, option := range strings.Split(m.options, ",") {
		s.set("mountinfo/options/"+option, "set")
	}
	for _, p := range m.propagation {
		kind, id, _ := strings.Cut(p, ":")
		s.set("mountinfo/"+kind, r.name(group(id), name))
	}
	if point, below, ok := r.providedPart(m); ok { // what is behind that is the host's business
		r.bound[m.id] = slices.ContainsFunc(r.binds, func(b cluster.Bind) bool { return b.MountPoint == point })
		if inKernelFS(point) { // the hosts may have different ones, which all show the same
			point = cover
		}
		s.set("mountinfo/root", point+" "+below)
		return
	}
	s.set("mountinfo/device", r.name(device(m.device), name))
	s.set("mountinfo/root", m.root)
	s.set("mountinfo/type", m.kind)
	s.set("mountinfo/source", m.source)
	for _, option := range strings.Split(m.superOptions, ",") {
		key, value, _ := strings.Cut(option, "=")
		s.set("mountinfo/super/"+key, value)
	}
}

// cover is the root of a mount with which the host hides or replaces an entry of /proc or /sys.
const cover = "cover"

func inKernelFS(path string) bool {
	return strings.HasPrefix(path, "/proc/") || strings.HasPrefix(path, "/sys/")
}

// providedPart tells which of the host's mounts m shows a part of, and which part.
func (r *reader) providedPart(m mount) (point, below string, ok bool) {
	for _, p := range r.provided {
		rest, found := strings.CutPrefix(m.root+"/", strings.TrimSuffix(p.root, "/")+"/")
		rest = strings.Trim(rest, "/")
		if found && p.device == m.device && (!ok || len(rest) < len(below) || len(rest) == len(below) && p.point < point) {
			point, below, ok = p.point, rest, true
		}
	}
	return point, below, ok
}

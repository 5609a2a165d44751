package audit

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// readMappings joins neighbours that are alike, since the kernel may merge them on one host and not on the other.
func (r *reader) readMappings(t thread) error {
	all, err := proc.Smaps(t.host)
	if err != nil {
		return err
	}
	policies := map[string]string{}
	numa, _ := proc.Read(t.host, "numa_maps") // a kernel without NUMA has none
	for line := range strings.Lines(numa) {
		if f := strings.Fields(line); len(f) > 1 {
			policies[strings.TrimLeft(f[0], "0")] = f[1]
		}
	}
	var last proc.Mapping
	var like, joined subject
	for m := range all {
		name := fmt.Sprintf("%s mapping %x", t.name, m.Start)
		s := r.mapping(t, m, name)
		if policy := policies[strconv.FormatUint(m.Start, 16)]; policy != "" && policy != "default" {
			s.set("numa_maps/policy", policy)
		}
		continues := m.Start == last.End && (m.Inode == "0" || m.Offset == last.Offset+last.End-last.Start)
		if !continues || !maps.Equal(s, like) {
			like, joined = maps.Clone(s), s
			r.facts[name] = joined
			joined.set("smaps/offset", m.Offset)
		}
		joined.set("smaps/end", strconv.FormatUint(m.End, 16))
		last = m
	}
	return nil
}

func (r *reader) mapping(t thread, m proc.Mapping, name string) subject {
	s := subject{"smaps/permissions": m.Permissions}
	if m.Path != "[heap]" && m.Path != "[stack]" && m.Path != "" { // the kernel derives these two from addresses in stat
		s.set("smaps/path", m.Path)
	}
	if m.Inode != "0" {
		s.set("smaps/file", r.name(r.mappedFile(t, m), name))
	}
	for line := range strings.Lines(m.Details) {
		key, value, _ := strings.Cut(line, ":")
		if key != "VmFlags" {
			if field := "smaps/" + key; !ignored(field) {
				s[field] = squeeze(value)
			}
			continue
		}
		for _, flag := range strings.Fields(value) {
			s.set("VmFlags/"+flag, "set")
		}
	}
	return s
}

// mappedFile is the key of a mapping's file. On btrfs and overlayfs, maps and stat disagree on its device.
func (r *reader) mappedFile(t thread, m proc.Mapping) any {
	key := [3]string{m.Device, m.Inode, m.Path}
	if strings.HasPrefix(m.Path, "/SYSV") { // its inode number is the segment's id, which a file on the same device may have too
		return key
	}
	file, ok := r.mapped[key]
	if !ok {
		var st unix.Stat_t
		if unix.Stat(t.path(m.Link()), &st) != nil {
			return key
		}
		file = inode{st.Dev, st.Ino}
		r.mapped[key] = file
	}
	return file
}

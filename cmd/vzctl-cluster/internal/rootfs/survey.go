package rootfs

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	// maxEntries is what nodes unpack at most.
	maxEntries = 4 << 20
	// maxDepth is how many directories may lie above the root.
	maxDepth = 8
)

var (
	// markerRE matches the programs that mark a root. Its first group is the root's directory.
	markerRE = regexp.MustCompile(`^((?:[^/]+/)*?)(?:usr/)?(sbin/init|bin/sh|bin/bash|bin/busybox|lib/systemd/systemd)$`)
	// programRE matches where a root without init and shell has its program.
	programRE = regexp.MustCompile(`^([^/]+|(bin|sbin|usr|opt|app|srv|ko-app)/.*)$`)
	memberRE  = regexp.MustCompile(`(?i)\.(tar(\.[a-z0-9]+)?|t[gx]z|tbz2?|tzst|squashfs|sqfs|hdd?s?|qcow2|raw|img)$`)

	errNoRoot = errors.New("no root file system in it: no directory has sbin/init or bin/sh; " +
		"give a tar, directory, squashfs or container image of a whole distribution")
)

// survey is what one pass over all entries has found.
type survey struct {
	bytes     int64
	owners    map[string]int  // for each directory that may be a root: the owner of its first marker
	inits     map[string]bool // those with sbin/init
	program   bool            // the top has an ELF executable
	irregular bool            // nodes would refuse an entry
	devices   map[string]bool
	top       map[string]bool // the files that identify a container image
	members   []string        // archives and disk images inside
}

func (r *Root) scan() (*survey, error) {
	s := &survey{owners: map[string]int{}, inits: map[string]bool{}, devices: map[string]bool{}, top: map[string]bool{}}
	entries := 0
	return s, r.walk(func(h *tar.Header, content io.Reader) error {
		if entries++; entries > maxEntries {
			return fmt.Errorf("it has more than %d entries", maxEntries)
		}
		if h.Size > r.limit-s.bytes {
			return r.tooLarge()
		}
		s.bytes += h.Size
		return errors.Join(r.ctx.Err(), s.add(h, content))
	})
}

func (s *survey) add(h *tar.Header, content io.Reader) error {
	if slices.Contains(strings.Split(h.Name, "/"), "..") {
		return fmt.Errorf("entry %q: a name with .. in it", h.Name)
	}
	name := clean(h.Name)
	if path.IsAbs(h.Name) || h.Typeflag == tar.TypeLink && path.IsAbs(h.Linkname) {
		s.irregular = true
	}
	switch m := markerRE.FindStringSubmatch(name); {
	case isDevice(h):
		s.devices[name] = true
		s.irregular = s.irregular || !usualDevice(name)
	case h.Typeflag == tar.TypeDir:
	case m != nil && strings.Count(m[1], "/") <= maxDepth:
		if _, known := s.owners[m[1]]; !known {
			s.owners[m[1]] = h.Uid
		}
		s.inits[m[1]] = s.inits[m[1]] || m[2] == "sbin/init"
	case h.Typeflag != tar.TypeReg:
	case name == ociLayout || name == dockerManifest:
		s.top[name] = true
	case memberRE.MatchString(name) && len(s.members) < 100:
		s.members = append(s.members, name)
	case !s.program && h.Mode&0o111 != 0 && programRE.MatchString(name):
		var magic [4]byte
		_, _ = io.ReadFull(content, magic[:]) // a shorter file is no program
		s.program = string(magic[:]) == "\x7fELF"
	}
	return nil
}

// usualDevice tells whether nodes skip a device node; they refuse the others.
func usualDevice(name string) bool {
	rest, ok := strings.CutPrefix(name, "dev/")
	return ok && slices.Contains([]string{"null", "zero", "full", "random", "urandom", "tty", "console", "ptmx", "tty0", "fuse", "net/tun"}, rest)
}

// root returns the topmost directory that is a root.
func (s *survey) root() (string, error) {
	depth := func(dir string) int { return strings.Count(dir, "/") }
	found := slices.Sorted(maps.Keys(s.owners))
	slices.SortStableFunc(found, func(a, b string) int { return depth(a) - depth(b) })
	switch {
	case len(found) > 1 && depth(found[0]) == depth(found[1]):
		return "", fmt.Errorf("it has several roots, such as %s and %s; unpack it and give one of them", found[0], found[1])
	case len(found) > 0:
		return found[0], nil
	case s.program:
		return "", nil
	}
	return "", errNoRoot
}

// member returns the archive inside that should have the root: the only one, or the only one that is named so.
func (s *survey) member() string {
	named := slices.DeleteFunc(slices.Clone(s.members), func(m string) bool { return !strings.Contains(path.Base(m), "root") })
	for _, list := range [][]string{s.members, named} {
		if len(list) == 1 {
			return list[0]
		}
	}
	return ""
}

// shift is the host id of the root user, if the files come from a container with a user namespace.
func (s *survey) shift(root string) int {
	if owner := s.owners[root]; owner >= cluster.IDRange {
		return owner
	}
	return 0
}

package rootfs

import (
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxEntries is what nodes unpack at most.
const maxEntries = 4 << 20

var (
	// programRE matches where a root without init and shell has its program.
	programRE = regexp.MustCompile(`^([^/]+|(bin|sbin|usr|opt|app|srv|ko-app)/.*)$`)
	memberRE  = regexp.MustCompile(`(?i)\.(tar(\.[a-z0-9]+)?|t[gx]z|tbz2?|tzst|squashfs|sqfs|hdd?s?|qcow2|raw|img)$`)

	errTooManyEntries = fmt.Errorf("it has more than %d entries", maxEntries)
)

// survey is what one pass over all entries has found.
type survey struct {
	bytes     int64
	root      place
	vzdump    bool
	configs   map[string]bool // the files that are named as one beside a root is
	program   bool            // the top has an ELF executable
	irregular bool            // nodes would refuse an entry
	refused   []*fstree.Path  // device nodes that no container may have
	top       map[string]bool // the files that identify a container image
	members   []string        // archives and disk images inside
}

// scan reads all entries. isRoot says that the source is known to be a root and nothing else.
func (r *Root) scan(isRoot bool) (*survey, error) {
	s := &survey{configs: map[string]bool{}, top: map[string]bool{}}
	if isRoot {
		s.root = top
	}
	entries := 0
	return s, r.walk(func(e *fstree.Entry) error {
		if entries++; entries > maxEntries {
			return errTooManyEntries
		}
		if e.DataSize() > r.limit-s.bytes {
			return r.tooLarge()
		}
		if entries == 1 && !isRoot && e.IsRegular() && shallow(e.Path) == VzdumpConfig {
			s.root, s.vzdump = top, true
		} else {
			s.root.add(e)
		}
		s.bytes += e.DataSize()
		s.add(e)
		return r.ctx.Err()
	})
}

func (s *survey) add(e *fstree.Entry) {
	switch name := shallow(e.Path); {
	case e.IsDevice():
		if fstree.CheckDevice(e.Mode, e.Major, e.Minor) != nil && !fstree.HostDevice(e.Path) {
			s.refused, s.irregular = append(s.refused, e.Path), true
		}
	case e.IsDir():
	case fstree.HostDevice(e.Link):
		s.irregular = true
	case !e.IsRegular():
	case name == ociLayout || name == dockerManifest:
		s.top[name] = true
	case slices.Contains(besideConfigs, e.Path.Name()) && (!s.root.found || 2*e.Path.Depth()-1 <= s.root.rank):
		s.configs[name] = true
	case memberRE.MatchString(name) && len(s.members) < 100:
		s.members = append(s.members, name)
	case !s.program && e.Mode&0o111 != 0 && programRE.MatchString(name):
		var magic [4]byte
		_, _ = io.ReadFull(e.Content(), magic[:]) // a shorter file is no program
		s.program = string(magic[:]) == "\x7fELF"
	}
}

// config returns the name of the configuration that the layout has; empty if it has none.
func (s *survey) config() string {
	if s.vzdump {
		return VzdumpConfig
	}
	above, dir := path.Split(strings.TrimSuffix(s.root.dir, "/"))
	for _, name := range besideConfigs {
		if dir == rootDir && s.configs[above+name] {
			return above + name
		}
	}
	return ""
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
func (s *survey) shift() uint32 {
	if s.root.owner >= cluster.IDRange {
		return s.root.owner
	}
	return 0
}

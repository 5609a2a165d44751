package rootfs

import (
	"io"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/child"
	"github.com/vzcluster/vzcluster/internal/fstree"
)

var (
	// programRE matches where a root without init and shell has its program.
	programRE = regexp.MustCompile(`^([^/]+|(bin|sbin|usr|opt|app|srv|ko-app)/.*)$`)
	memberRE  = regexp.MustCompile(`(?i)\.(tar(\.[a-z0-9]+)?|t[gx]z|tbz2?|tzst|squashfs|sqfs|hdd?s?|qcow2|raw|img)$`)
)

// survey is what one pass over all entries has found.
type survey struct {
	bytes     int64
	root      place
	vzdump    bool
	firewall  bool             // it has vzdumpFirewall
	configs   map[string]bool  // the files that are named as one beside a root is
	program   bool             // the top has an ELF executable
	irregular bool             // nodes would refuse an entry
	refused   []*fstree.Path   // device nodes that no container may have
	top       map[string]int64 // the sizes of the files that identify a container image
	members   []string         // archives and disk images inside
}

// scan reads all entries. Those of a directory are the input that earns the time.
func (r *reader) scan(isDir bool) (*survey, error) {
	s := &survey{configs: map[string]bool{}, top: map[string]int64{}}
	if r.IsRoot {
		s.root = top
	}
	entries := 0
	return s, r.walk(func(e *fstree.Entry) error {
		if entries++; entries > maxEntries {
			return errTooManyEntries
		}
		if isDir {
			child.Earn(e.DataSize() + 4096)
		}
		if isDir && e.IsDir() && e.Path != nil {
			if err := r.names.admit(e.Path.Name()); err != nil {
				return err
			}
		}
		if e.DataSize() > r.Limit-s.bytes {
			return r.tooLarge()
		}
		if entries == 1 && !r.IsRoot && e.IsRegular() && shallow(e.Path) == VzdumpConfig {
			s.root, s.vzdump = top, true
		} else {
			s.root.add(e)
		}
		s.firewall = s.firewall || entries == 2 && s.vzdump && e.IsRegular() && shallow(e.Path) == vzdumpFirewall
		s.bytes += e.DataSize()
		s.add(e)
		return nil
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
		s.top[name] = max(s.top[name], e.Size, 1)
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

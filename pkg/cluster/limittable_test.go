package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func numbered(n int64, format string) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf(format, i+1))
	}
	return all
}

func TestLimitsOfParameters(t *testing.T) {
	for name, fill := range map[string]func(s *Spec, n int64){
		"user data":                      func(s *Spec, n int64) { s.UserData = "#!/bin/sh\n" + strings.Repeat("#", int(n)-10) },
		"words of init's command":        func(s *Spec, n int64) { s.Init = numbered(n, "/%d") },
		"size of such a word":            func(s *Spec, n int64) { s.Init = []string{"/init", strings.Repeat("x", int(n))} },
		"devices of a container":         func(s *Spec, n int64) { s.Devices = numbered(n, "/dev/ttyUSB%d") },
		"tags of a container":            func(s *Spec, n int64) { s.Tags = numbered(n, "t%02d") },
		"size of a tag":                  func(s *Spec, n int64) { s.Tags = []string{strings.Repeat("x", int(n))} },
		"addresses given to a container": func(s *Spec, n int64) { s.Net.Addresses = numbered(n, "192.0.2.%d/24") },
		"name servers":                   func(s *Spec, n int64) { s.Net.Nameserver = numbered(n, "192.0.2.%d") },
		"search domains":                 func(s *Spec, n int64) { s.Net.Search = numbered(n, "d%d.example") },
		"placement rules of one kind":    func(s *Spec, n int64) { s.Rules.AntiAffinity = numbered(n, "g%02d") },
		"interfaces of a container": func(s *Spec, n int64) {
			for _, name := range numbered(n-1, "eth%d") {
				s.Net.Interfaces = append(s.Net.Interfaces, Interface{Name: name})
			}
		},
		"volumes of a container": func(s *Spec, n int64) {
			for _, name := range numbered(n, "v%02d") {
				s.Volumes = append(s.Volumes, Volume{Name: name, MountPoint: "/" + name, Bytes: 1 << 30})
			}
		},
		"bind mounts of a container": func(s *Spec, n int64) {
			for _, path := range numbered(n, "/b%02d") {
				s.Binds = append(s.Binds, Bind{Source: path, MountPoint: path})
			}
		},
	} {
		limittest.Try(t, name, func(_ *testing.T, n int64) error {
			s := Spec{Template: "t", Resources: Resources{CPUMilli: 100, MemoryBytes: 1 << 30, DiskBytes: 1 << 30}}
			fill(&s, n)
			return s.Validate()
		})
	}
}

func TestLimitsOfLists(t *testing.T) {
	limittest.Try(t, "patterns that a backup excludes", func(_ *testing.T, n int64) error {
		_, err := ParseExclusions(numbered(n, "/var/%d"))
		return err
	})
	limittest.Try(t, "size of such a pattern", func(_ *testing.T, n int64) error {
		_, err := ParseExclusions([]string{"/" + strings.Repeat("x", int(n)-1)})
		return err
	})
	limittest.Try(t, "description of a snapshot", func(_ *testing.T, n int64) error { return ValidateSnapshot("s", strings.Repeat("x", int(n))) })
	limittest.Try(t, "values in one change of a list", func(_ *testing.T, n int64) error {
		_, err := Spec{}.Edit(ListEdit{Field: FieldTags, Add: slices.Repeat([]string{"a"}, int(n))})
		return err
	})
	limittest.Try(t, "labels of a node", func(_ *testing.T, n int64) error {
		labels := map[string]string{}
		for _, key := range numbered(n, "l%d") {
			labels[key] = "x"
		}
		_, err := Relabel(nil, labels, nil)
		return err
	})
	limittest.Try(t, "files of a container that moves, in percent of its `--diskspace`", func(_ *testing.T, n int64) error {
		if found := (Container{Spec: Spec{Resources: Resources{DiskBytes: 100 << 30}}}).Outgrown(uint64(n) << 30); len(found) > 0 {
			return found
		}
		return nil
	})
	limittest.Try(t, "protected addresses of a host", func(_ *testing.T, n int64) error {
		if kept := NewAddressSet(numbered(n, "192.0.2.%d")...).Bounded().List(); len(kept) < int(n) {
			return fmt.Errorf("%d are kept", len(kept))
		}
		return nil
	})
}

func TestZoneIsAnInterface(t *testing.T) {
	for address, valid := range map[string]bool{"fe80::1%eth0": true, "fe80::1%x options evil": false, "fe80::1%x\ny": false} {
		for _, n := range []Network{{Gateway: address}, {Nameserver: []string{address}}} {
			if err := (Spec{Net: n}).ValidateNew(Spec{}); (err == nil) != valid {
				t.Errorf("%+v: %v", n, err)
			}
		}
	}
}

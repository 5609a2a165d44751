package textfmt

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

var (
	anyText = rapid.OneOf(rapid.StringMatching(`[a-z0-9=@!.-]{0,8}`), rapid.String())
	anyRes  = rapid.Custom(func(t *rapid.T) cluster.Resources {
		v := rapid.OneOf(rapid.Uint64(), rapid.Uint64Range(0, 64))
		return cluster.Resources{CPUMilli: v.Draw(t, "cpu"), MemoryBytes: v.Draw(t, "mem") << 10, DiskBytes: v.Draw(t, "disk")}
	})
	anyLoad = rapid.Custom(func(t *rapid.T) scheduler.Load {
		v := rapid.OneOf(rapid.Just(0.0), rapid.Float64Range(0, 1e12))
		return scheduler.Load{CPU: v.Draw(t, "cpu"), Memory: v.Draw(t, "mem"), Disk: v.Draw(t, "disk"), Net: v.Draw(t, "net")}
	})
	anyList = rapid.Custom(func(t *rapid.T) []string {
		l := rapid.SliceOfN(anyText, 0, 3).Draw(t, "list")
		if len(l) == 0 {
			return nil
		}
		return l
	})
	anyFeatures = rapid.Custom(func(t *rapid.T) cluster.Features {
		f := cluster.Features{Kernel: anyText.Draw(t, "kernel"), CRIU: anyText.Draw(t, "criu"), CRIUVersion: rapid.Int().Draw(t, "version"),
			Cgroup: anyText.Draw(t, "cgroup"), Arch: anyText.Draw(t, "arch")}
		f.CPUFlags = strings.Fields(rapid.StringMatching(`([a-z0-9_]{1,8} ){0,4}`).Draw(t, "flags"))
		if len(f.CPUFlags) == 0 {
			f.CPUFlags = nil
		}
		if words := rapid.MapOfN(anyText, rapid.Uint32(), 0, 3).Draw(t, "cpuid"); len(words) > 0 {
			f.CPUID = words
		}
		for range rapid.IntRange(0, 2).Draw(t, "transfers") {
			f.Transfer = append(f.Transfer, rapid.Int32().Draw(t, "transfer"))
		}
		return f
	})
)

// Everything in a snapshot survives the text, and the text of what was read is the same text.
func TestIdentity(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := scheduler.Snapshot{CPUOvercommit: rapid.Float64Range(1, 10).Draw(t, "overcommit")}
		for _, name := range rapid.SliceOfNDistinct(anyText, 0, 4, rapid.ID).Draw(t, "nodes") {
			n := scheduler.Node{Name: name, State: cluster.NodeState(anyText.Draw(t, "state")), Cordoned: rapid.Bool().Draw(t, "cordoned"), Draining: rapid.Bool().Draw(t, "draining"),
				Capacity: anyRes.Draw(t, "capacity"), System: anyRes.Draw(t, "system"), Reserve: anyRes.Draw(t, "reserve"), Load: anyLoad.Draw(t, "load"), Full: anyLoad.Draw(t, "full"),
				Speed: rapid.Float64Range(0, 4).Draw(t, "speed"), Features: anyFeatures.Draw(t, "features")}
			if rapid.Bool().Draw(t, "labelled") {
				n.Labels = map[string]string{rapid.StringMatching(`[a-z./-]{1,5}`).Draw(t, "key"): anyText.Draw(t, "value")}
			}
			s.Nodes = append(s.Nodes, n)
		}
		for _, id := range rapid.SliceOfNDistinct(anyText, 0, 4, rapid.ID).Draw(t, "containers") {
			s.Containers = append(s.Containers, scheduler.Container{ID: id, Name: anyText.Draw(t, "name"), Node: anyText.Draw(t, "node"), Need: anyRes.Draw(t, "need"), Load: anyLoad.Draw(t, "load"),
				Dirty: rapid.Float64Range(0, 1e9).Draw(t, "dirty"), Processes: rapid.Uint64().Draw(t, "processes"), Fixed: anyText.Draw(t, "fixed"), Avoid: anyList.Draw(t, "avoid"),
				Rules: cluster.Rules{Pool: anyText.Draw(t, "pool"), Constraints: anyList.Draw(t, "constraints"), Affinity: anyList.Draw(t, "affinity"), AntiAffinity: anyList.Draw(t, "anti"), Spread: anyList.Draw(t, "spread")}})
		}
		var first, second bytes.Buffer
		if err := Write(&first, s); err != nil {
			t.Fatal(err)
		}
		got, err := Read(bytes.NewReader(first.Bytes()))
		if err != nil {
			t.Fatalf("%v in\n%s", err, &first)
		}
		if err := Write(&second, got); err != nil {
			t.Fatal(err)
		}
		if first.String() != second.String() {
			t.Fatalf("dump, load, dump differ:\n%s\n%s", &first, &second)
		}
		if len(got.Nodes) != len(s.Nodes) || len(got.Containers) != len(s.Containers) {
			t.Fatal("something was lost")
		}
		for _, n := range s.Nodes {
			for _, g := range got.Nodes {
				if g.Name == n.Name && !reflect.DeepEqual(g, n) {
					t.Fatalf("node\n%+v\nbecame\n%+v", n, g)
				}
			}
		}
		for _, c := range s.Containers {
			for _, g := range got.Containers {
				if g.ID == c.ID && !reflect.DeepEqual(g, c) {
					t.Fatalf("container\n%+v\nbecame\n%+v", c, g)
				}
			}
		}
	})
}

func TestErrors(t *testing.T) {
	for _, tc := range []struct{ text, says string }{
		{"", "not the text of a cluster"},
		{"node n1", "line 1: not the text of a cluster"},
		{"vzcluster 1\nnode n1 ram=lots", "line 2: ram: \"lots\" is not a size"},
		{"vzcluster 1\nnode n1 ram=16777216T", "not a size"},
		{"vzcluster 1\nnode n1 colour=red", "unknown key"},
		{"vzcluster 1\nnode n1\nnode n1", "line 3: node n1 is there twice"},
		{"vzcluster 1\nnode n1 platform=7", "has no line before"},
		{"vzcluster 1\nnode n1 state=\"x", "not closed"},
		{"vzcluster 1\novercommit 0.5", "from 1 to 1000"},
		{"vzcluster 1\ncontainer 101 load.cpu=NaN", "not a number"},
		{"vzcluster 1\ntemplate debian", "neither"},
	} {
		if _, err := Read(strings.NewReader(tc.text)); err == nil || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%q: got %v, want %q", tc.text, err, tc.says)
		}
	}
}

// A file that a person wrote.
func TestByHand(t *testing.T) {
	s, err := Read(strings.NewReader("\n# two hosts\nvzcluster 1\nnode n1 state=online cpus=1.5 ram=1g disk=10G # small\ncontainer 101 node=n1 ram=512M fixed=\"has a device\"\n"))
	if err != nil {
		t.Fatal(err)
	}
	if n := s.Nodes[0]; n.Capacity != (cluster.Resources{CPUMilli: 1500, MemoryBytes: 1 << 30, DiskBytes: 10 << 30}) {
		t.Errorf("got %+v", n)
	}
	if c := s.Containers[0]; c.Fixed != "has a device" || c.Need.MemoryBytes != 512<<20 {
		t.Errorf("got %+v", c)
	}
}

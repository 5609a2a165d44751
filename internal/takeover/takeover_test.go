package takeover

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func container(volumes ...string) cluster.Container {
	c := cluster.Container{CTID: "101", Node: "n1", Epoch: 5, IDBase: FirstID, State: cluster.ContainerStopped,
		Spec: cluster.Spec{Template: "t", Resources: cluster.Resources{CPUMilli: 1000, MemoryBytes: 1 << 30, DiskBytes: 1 << 30}}}
	for _, name := range volumes {
		c.Spec.Volumes = append(c.Spec.Volumes, cluster.Volume{Name: name, MountPoint: "/" + name, Bytes: 1 << 30})
	}
	return c
}

func TestGate(t *testing.T) {
	stale := func(g *Gate) Fate { return g.Container(cluster.CopyInfo{Epoch: 4, State: cluster.CopyStopped}) }
	source := func(g *Gate) Fate { return g.Source(cluster.Migration{Target: "n1", Epoch: 4}) }
	replica := func(g *Gate) Fate {
		return g.Replica(cluster.HeldReplica{CopyName: cluster.CopyName{Epoch: 4}, Complete: true})
	}
	remains := func(g *Gate) Fate { return g.Remains(4) }
	gone := func(first cluster.Epoch) func(*Gate) {
		return func(g *Gate) { *g = Gate{Gone: cluster.Gone{CTID: "101", Epoch: 5, FirstEpoch: first}} }
	}
	for name, c := range map[string]struct {
		change func(*Gate)
		want   [4]Fate
	}{
		"whole elsewhere":         {func(*Gate) {}, [4]Fate{Remove, Remove, Remove, Remove}},
		"owner silent":            {func(g *Gate) { g.OwnerOnline = false }, [4]Fate{}},
		"owner has lost it":       {func(g *Gate) { g.OwnerHas, g.OwnerHolds = false, false }, [4]Fate{}},
		"no report since":         {func(g *Gate) { g.Fresh = false }, [4]Fate{Remove, Remove, Leave, Leave}},
		"next replica is filling": {func(g *Gate) { g.Record.Spec.Replica = "n3" }, [4]Fate{Remove, Remove, Leave, Remove}},
		"another's CTID":          {func(g *Gate) { g.Record.FirstEpoch = 5 }, [4]Fate{SetAside, SetAside, Leave, Leave}},
		"destroyed":               {gone(0), [4]Fate{Remove, Remove, Remove, Remove}},
		"forgotten":               {gone(6), [4]Fate{SetAside, SetAside, SetAside, SetAside}},
		"never known":             {func(g *Gate) { *g = Gate{} }, [4]Fate{Leave, SetAside, Leave, Leave}},
	} {
		g := &Gate{Node: "n2", Record: container(), OwnerOnline: true, OwnerHas: true, OwnerHolds: true, Fresh: true}
		c.change(g)
		if got := [4]Fate{stale(g), source(g), replica(g), remains(g)}; got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestKeptCopyBringsItsOwnFiles(t *testing.T) {
	c, then := container("both", "new"), container("both", "old")
	c.Snapshots, then.Snapshots = []cluster.Snapshot{{ID: 9, Name: "late"}}, []cluster.Snapshot{{ID: 1, Name: "early"}}
	then.Spec.Binds = []cluster.Bind{{Source: "/srv", MountPoint: "/srv"}}
	name := cluster.CopyName{CTID: "101", Epoch: 2}
	all := List(c, []Host{{Name: "n1", Silent: true}, {Name: "n2", Revives: true, Kept: []cluster.KeptReport{{CopyName: name}},
		Records: []cluster.CopyRecord{{CopyName: name, Role: cluster.HeldAsKept, Container: &then, Volumes: []string{"both", "old"}}}}}, -1, time.Time{})
	plan, err := Start(&c, all[1], all, cluster.Node{Name: "n2"}, time.Time{})
	want := []string{"its volume old comes back, detached", "the copy lacks the volume new, which is created empty", "the copy lacks the snapshot late"}
	if err != nil || plan.Copy != "kept:n2/2" || !slices.Equal(plan.Warnings, want) {
		t.Errorf("%+v, %v", plan, err)
	}
	if len(c.Spec.Volumes) != 3 || len(c.AttachmentsBefore.Volumes) != 2 || c.Snapshots[0].Name != "early" || len(c.Spec.Binds) > 0 || !c.Keeps("n1", 5) || c.Replica.Kept != name {
		t.Errorf("%+v", c)
	}
}

func TestNodeRecordGivesNoRights(t *testing.T) {
	for name, change := range map[string]func(*cluster.Container){
		"privileged": func(c *cluster.Container) { c.Spec.Privileged, c.IDBase = true, 0 },
		"host IDs":   func(c *cluster.Container) { c.IDBase = 1 },
		"device":     func(c *cluster.Container) { c.Spec.Devices = []string{"/dev/sda"} },
		"path":       func(c *cluster.Container) { c.Spec.Volumes[0].Name = "../102" },
		"reverted bind": func(c *cluster.Container) {
			c.AttachmentsBefore = &cluster.Attachments{Binds: []cluster.Bind{{Source: "/srv", MountPoint: "/srv"}}}
		},
	} {
		c, rec := container(), container("data")
		if change(&rec); MoreAccess(c, rec) == "" && TakeFiles(&c, rec) == nil {
			t.Errorf("%s is taken over", name)
		}
	}
}

func TestTheNewerRecordHasTheSecurityGroups(t *testing.T) {
	for _, one := range []struct {
		generation   uint64 // of the copy's record; the masters' has 2
		copied, want []string
	}{{3, []string{"new"}, []string{"new"}}, {3, nil, nil}, {1, []string{"old"}, []string{"stored"}}, {1, nil, []string{"stored"}}} {
		c, rec := container(), container()
		c.SpecGen, c.Spec.Net.SecurityGroups = 2, []string{"stored"}
		rec.SpecGen, rec.Spec.Net.SecurityGroups = one.generation, one.copied
		if err := TakeFiles(&c, rec); err != nil || !slices.Equal(c.Spec.Net.SecurityGroups, one.want) {
			t.Errorf("%v: %v, %v", one, c.Spec.Net.SecurityGroups, err)
		}
	}
}

func TestKeptMemoryDoesNotMeetNewerFiles(t *testing.T) {
	for storage, resumes := range map[string]bool{"": true, "nfs": false} {
		c, then := container("v"), container("v")
		c.Spec.Volumes[0].Storage, then.Spec.Volumes[0].Storage, then.Suspended = storage, storage, cluster.Snapshot{ID: 1, Memory: true}
		for kind, role := range map[string]cluster.CopyRole{cluster.FromKept: cluster.HeldAsKept, cluster.FromFound: cluster.HeldAsContainer} {
			c, cp := c, Copy{Kind: kind, Volumes: []string{"v"}, Role: role, Epoch: 2, Record: &then}
			plan, err := Start(&c, cp, []Copy{cp}, cluster.Node{Name: "n2"}, time.Time{})
			if warned := strings.Contains(strings.Join(plan.Warnings, ";"), "saved memory"); err != nil || c.IsSuspended() != resumes || warned == resumes {
				t.Errorf("a %s copy, volume on %q: %+v, %v, %v", kind, storage, c.Suspended, plan.Warnings, err)
			}
		}
	}
}

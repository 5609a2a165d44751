package container

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

func TestTryStart(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	c.Spec.Net = cluster.Network{Addresses: []string{"10.66.0.5/24"}, MAC: "02:00:00:00:01:01"}
	h.started(c)
	h.must(h.r.Stop(t.Context(), c))
	files := h.r.copies.RootDir("101")

	c.CTID = "2147483647" // the longest names
	c.Spec.Net.Interfaces = []cluster.Interface{{Name: "eth7", MAC: "02:00:00:00:01:07"}}
	a := migrate.Attempt{ID: "7", Epoch: 1, Container: c}
	root, err := h.r.Reserve(t.Context(), a)
	h.must(err)
	t.Cleanup(func() { h.must(h.r.copies.RemoveStage(filepath.Dir(root))) })
	h.must(exec.Command("cp", "-a", files+"/.", root).Run())
	tree := func() string {
		out, err := exec.Command("find", root, "-printf", "%p %C@\n").Output()
		h.must(err)
		return string(out)
	}
	before := tree()

	for name, tc := range map[string]struct {
		edit            func(*cluster.Container)
		standIn, staged string // part of the error
	}{
		"as it is":         {func(*cluster.Container) {}, "", ""},
		"with limits":      {func(c *cluster.Container) { c.Spec.CPUMask, c.Spec.Net.Rate = "0", 1e8 }, "", ""},
		"no bridge":        {func(c *cluster.Container) { c.Spec.Net.Bridge = "br9" }, "bridge br9", "bridge br9"},
		"not a bridge":     {func(c *cluster.Container) { c.Spec.Net.Bridge = "lo" }, "not a bridge", "not a bridge"},
		"no network":       {func(c *cluster.Container) { c.Spec.Net.Name = "back" }, "back", "back"},
		"no such CPU":      {func(c *cluster.Container) { c.Spec.CPUMask = "8000" }, "8000", "8000"},
		"bad address":      {func(c *cluster.Container) { c.Spec.Net.Addresses = []string{"nonsense"} }, "nonsense", "nonsense"},
		"no init":          {func(c *cluster.Container) { c.Spec.Init = []string{"/gone"} }, "", "/gone"},
		"no init, stopped": {func(c *cluster.Container) { c.Spec.Init, c.Want = []string{"/gone"}, cluster.WantStopped }, "", ""},
	} {
		a := a
		tc.edit(&a.Container)
		for staged, want := range map[bool]string{false: tc.standIn, true: tc.staged} {
			if err := h.r.TryStart(t.Context(), a, staged); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s, staged %v: %v; want %q", name, staged, err, want)
			}
			if left, err := h.r.boxes.Remains(); err != nil || len(left) > 0 {
				t.Fatalf("%s, staged %v: left behind: %v, %v", name, staged, left, err)
			}
		}
	}
	if tree() != before {
		t.Error("a trial has changed the staged files")
	}
}

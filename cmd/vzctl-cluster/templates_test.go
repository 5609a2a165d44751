//go:build failpoints

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/sim"
)

// importGold imports a template, and waits until the nodes have fetched it.
func (w *world) importGold() {
	w.t.Helper()
	file := filepath.Join(w.home, "gold.tar")
	w.must(os.WriteFile(file, []byte(w.root()), 0o600))
	w.want(0, "template import gold "+file)
	w.do("wait 10s")
}

// templateFiles checks how many files of all nodes match a pattern.
func (w *world) templateFiles(pattern string, n int) []string {
	w.t.Helper()
	files, _ := filepath.Glob(filepath.Join(w.home, "n*/vz/template", pattern))
	if len(files) != n {
		w.t.Fatalf("want %d files %s: %v", n, pattern, files)
	}
	return files
}

func TestRestoredMastersDeleteNoTemplate(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2}, func(w *world) {
		w.do("save-masters")
		w.importGold()
		w.do("power-off n2; restore-masters; wait 30s; boot n2; wait 30s; power-off n1; boot n1; wait 30s")
		w.want(0, "template import gold "+w.templateFiles("forgotten-*.tar", 2)[0])
		w.do("wait 10s")
		w.templateFiles("forgotten-*", 0)
		w.templateFiles("*", 4)
		w.want(0, "template remove gold")
		w.do("wait 10s")
		w.templateFiles("*", 2)
	})
}

func TestTemplateThatNoNodeHas(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
		w.create("db --ram 64M")
		w.importGold()
		w.do("save-masters")
		w.want(0, "template remove gold")
		w.do("wait 10s; restore-masters; wait 30s")
		const create, lost = "create web --ostemplate gold --ram 64M --cpus 0.1 --diskspace 1G", "template gold: no node has"
		for _, line := range []string{create + " --dry-run", create, create + " --count 2", "rebuild db --ostemplate gold"} {
			w.want(4, line, lost)
		}
		w.want(9, "verify -j", "template-missing")
		w.do("power-off n2; wait 1m") // it may be there
		w.want(0, create+" --dry-run")
		w.do("boot n2; wait 30s")
		w.importGold()
		w.want(0, create+" --dry-run")
	})
}

func TestDryRunWarnsOfTheDowntimeLimit(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 2}, func(w *world) {
		w.create("db --ram 64M")
		w.want(0, "migrate db --max-downtime 1ms --dry-run", "--max-downtime")
		if out := w.want(0, "migrate db --max-downtime 1m --dry-run"); strings.Contains(out, "--max-downtime") {
			w.t.Error(out)
		}
	})
}

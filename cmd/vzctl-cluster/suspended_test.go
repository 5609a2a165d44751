//go:build failpoints

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/sim"
)

func TestSuspendedContainerKeepsItsMemory(t *testing.T) {
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
	for line, want := range map[string]struct {
		exit int
		text string
	}{
		"set db --ssh-key FILE": {4, "is suspended"}, "runscript db FILE": {4, "is suspended"}, "restart db": {4, "is suspended"},
		"restart db --dry-run": {4, "is suspended"}, "stop db": {0, "stop --force 101"}, "stop --node n1": {0, "stays suspended"},
	} {
		t.Run(line, func(t *testing.T) {
			inWorld(t, sim.Topology{Masters: 1, Nodes: 2, Tasks: true}, func(w *world) {
				file := filepath.Join(w.home, "key")
				w.must(os.WriteFile(file, []byte(key), 0o600))
				w.create("db --ram 64M --on n1")
				w.want(0, "suspend db")
				if w.want(want.exit, strings.Replace(line, "FILE", file, 1), want.text); !w.record("db").IsSuspended() {
					w.t.Error("its memory is gone")
				}
			})
		})
	}
}

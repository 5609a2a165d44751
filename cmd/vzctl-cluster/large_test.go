//go:build failpoints

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/sim"
)

// Each character of this user data takes six bytes in a record, so the node's records have more than 16 MiB.
func TestNodeWithLargeRecordsTakesOrders(t *testing.T) {
	inWorld(t, sim.Topology{Masters: 1, Nodes: 1}, func(w *world) {
		w.create("web --start")
		file := filepath.Join(w.home, "user-data")
		w.must(os.WriteFile(file, []byte("#!/bin/sh\n#"+strings.Repeat("<", 10000)), 0o600))
		w.want(0, "create u --count 300 --ostemplate t --ram 16M --cpus 0.01 --diskspace 16M --user-data "+file)
		w.want(0, "stop web")
		w.want(0, "list -a", "u-300")
		w.want(0, "verify")
	})
}

package task

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

func TestSeedingGivesUpOnLongLinks(t *testing.T) {
	root := t.TempDir()
	for i := range 70 {
		if err := os.Symlink(fmt.Sprint(strings.Repeat("a/../", 800), i+1), fmt.Sprint(root, "/", i)); err != nil {
			t.Fatal(err)
		}
	}
	var v storage.Volume
	v.MountPoint = "/0"
	if err := new(Runner).SeedVolumes(t.Context(), cluster.Container{Spec: cluster.Spec{Application: true}}, root, []storage.Volume{v}); err == nil {
		t.Error("it has followed them all")
	}
}

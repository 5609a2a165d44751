package application

import (
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// rootWith has a configuration that its guest has written.
func rootWith(t *testing.T, image cluster.Image) string {
	dir := t.TempDir()
	text, err := json.Marshal(image)
	if err := errors.Join(err, os.Mkdir(dir+"/etc", 0o755), os.WriteFile(dir+configFile, text, 0o644)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestGuestsConfigurationHasAnImagesLimit(t *testing.T) {
	dir := rootWith(t, cluster.Image{Command: []string{"x"}, Env: []string{"PATH=" + strings.Repeat(":", cluster.MaxImageConfig)}})
	if _, err := Find(cluster.Spec{}, dir); err == nil || !strings.Contains(err.Error(), "larger than") {
		t.Error(err)
	}
}

func TestDataInRootSaysWhenItGivesUp(t *testing.T) {
	dir := rootWith(t, cluster.Image{Volumes: slices.Repeat([]string{"/x"}, 100000)})
	if found, err := DataInRoot(cluster.Spec{}, dir); err == nil {
		t.Errorf("found %q", found)
	}
}

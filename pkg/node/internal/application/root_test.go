package application

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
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

func TestAccountsThatAreTooLarge(t *testing.T) {
	limit := limittest.Value(t, "size of an application's `/etc/passwd` or `/etc/group`")
	texts := map[string]string{"/etc/passwd": "app:x:7:8::/:/bin/sh\n", "/etc/group": "staff:x:50:app\n"}
	for _, c := range []struct{ large, user, want string }{
		{"", "app", "7:8 [50]"},
		{"/etc/passwd", "", "runs as 0:0"},
		{"/etc/passwd", "7", "runs as 7:0"},
		{"/etc/passwd", "7:8", "runs as 7:8"},
		{"/etc/passwd", "app", "give --user a number"},
		{"/etc/group", "7", "supplementary groups"},
		{"/etc/group", "7:staff", "give --user a number"},
	} {
		dir := rootWith(t, cluster.Image{})
		for name, text := range texts {
			size := int(limit)
			if name == c.large {
				size++
			}
			if err := os.WriteFile(dir+name, []byte(text+strings.Repeat("\n", size-len(text))), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		p, err := Find(cluster.Spec{Command: []string{"/etc/group"}, User: c.user}, dir)
		got := fmt.Sprintf("%d:%d %v %v %v", p.UID, p.GID, p.Groups, p, err)
		if !strings.Contains(got, c.want) || c.large != "" && !strings.Contains(got, `"`+c.large+`"`) {
			t.Errorf("%q with a large %q: %s", c.user, c.large, got)
		}
	}
}

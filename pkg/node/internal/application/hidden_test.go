package application

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestHiddenData(t *testing.T) {
	made := time.Now().Add(-time.Hour)
	before, after, future := made.Add(-time.Minute), made.Add(time.Minute), made.AddDate(1, 0, 0)
	for name, c := range map[string]struct {
		mount     string
		file, dir time.Time
		want      string
	}{
		"the image's own":       {"/var/data", before, before, ""},
		"dated in the future":   {"/var/data", future, future, ""},
		"written":               {"/var/data", after, before, "/var/data"},
		"copied with its time":  {"/var/data", before, after, "/var/data"},
		"the mount is above it": {"/var", after, after, "/var/data"},
		"the mount is below it": {"/var/data/sub", after, after, "/var/data/sub"},
		"the mount is beside":   {"/var/data/other", after, after, ""},
		"the root lacks it":     {"/absent", after, after, ""},
	} {
		root := rootWith(t, cluster.Image{Volumes: []string{"var/data", "/absent"}})
		sub := root + "/var/data/sub"
		if err := errors.Join(os.MkdirAll(sub, 0o755), os.WriteFile(sub+"/db", nil, 0o644),
			os.Chtimes(sub+"/db", c.file, c.file), os.Chtimes(sub, c.dir, c.dir), os.Chtimes(root+configFile, made, made)); err != nil {
			t.Fatal(err)
		}
		got, err := HiddenData(t.Context(), cluster.Spec{Volumes: []cluster.Volume{{MountPoint: c.mount}}}, root)
		if got != c.want || err != nil {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

// Package client tests what programs do with a cluster: the Go client, Ansible, commands for several containers, and the REST routes that
// take several calls.
package client

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

var c *harness.Cluster

func TestMain(m *testing.M) {
	harness.Suite{Lab: lab.Config{Name: "client", Masters: 3, Nodes: 3, Web: true}, Templates: []string{"busybox"}}.Main(m, &c)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// bash runs a script, by default in a new directory. $BUSYBOX is that template's tar.
func bash(t *testing.T, s harness.Script) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	if s.Dir == "" {
		s.Dir = t.TempDir()
	}
	s.Env = append(s.Env, "BUSYBOX="+filepath.Join(harness.TemplateDir(), "busybox.tar"))
	out, err := c.Bash(ctx, s)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func script(name string) string { return string(must(os.ReadFile("testdata/" + name))) }

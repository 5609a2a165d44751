package client

import (
	"os"
	"slices"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestAnsible runs docs/ansible.md on a host of the lab, from where the guests can be reached.
func TestAnsible(t *testing.T) {
	dir := must(os.MkdirTemp("/var/tmp", "ansible")) // the hosts see it too
	defer os.RemoveAll(dir)
	bash(t, harness.Script{Host: "n1", Dir: dir, Text: script("ansible-before.sh") + must(harness.Examples("../../docs/ansible.md")) + script("ansible-after.sh")})
}

func TestRoutes(t *testing.T) {
	var masters []cluster.MasterInfo
	if err := c.JSON(t.Context(), &masters, "master", "list"); err != nil {
		t.Fatal(err)
	}
	follower := masters[slices.IndexFunc(masters, func(m cluster.MasterInfo) bool { return !m.Leader && m.State != nil })]
	bash(t, harness.Script{Env: []string{"URL=" + follower.State.URL}, Text: script("routes.sh")})
}

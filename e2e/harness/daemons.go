package harness

import (
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/lab"
)

// Host returns a host of the lab, with the daemons that it starts.
func (c *Cluster) Host(t testing.TB, name string) lab.Host {
	t.Helper()
	hosts, err := c.Lab.Hosts()
	Check(t, err)
	i := slices.IndexFunc(hosts, func(h lab.Host) bool { return h.Name == name })
	if i < 0 {
		t.Fatalf("the lab has no host %s", name)
	}
	return hosts[i]
}

// Replace ends the daemon of a host that has only one, and starts d in its place.
func (c *Cluster) Replace(t testing.TB, host string, d lab.Daemon) {
	t.Helper()
	Check(t, errors.Join(c.Lab.SetDaemons(host, d), c.Lab.Kill(host, d.Role, syscall.SIGTERM), c.Lab.Start(host)))
}

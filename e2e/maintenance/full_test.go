package maintenance

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestFullCluster services a node although its containers and the others need 90 % of the memory that remains.
func TestFullCluster(t *testing.T) {
	s := newSite(t, "maintenance-full")
	_ = t.Run("evacuate and restore", s.full) && t.Run("bridge", s.bridge) && t.Run("over-quota", s.overQuota)
}

func (s *site) places(t *testing.T) string {
	return s.run(t, 0, "list -a -H -o name,node,status")
}

func (s *site) full(t *testing.T) {
	// In 120 parts of what n2 and n3 have, 80 and 40.
	part := (s.node(t, "n2").Info.Capacity.MemoryBytes + s.node(t, "n3").Info.Capacity.MemoryBytes) / 120 >> 20
	for i, c := range []struct {
		name, on string
		parts    uint64
		rules    string
	}{
		{"big", "n1", 36, ""}, {"app", "n1", 4, "--affinity shop"}, {"cache", "n1", 4, "--affinity shop"},
		{"db1", "n1", 4, "--anti-affinity db"}, {"web1", "n1", 2, "--anti-affinity web"},
		{"kept", "n2", 32, "--rebalance no"}, {"mover", "n2", 12, ""}, {"db2", "n2", 4, "--anti-affinity db"},
		{"web2", "n2", 2, "--anti-affinity web"}, {"db3", "n3", 8, "--anti-affinity db"},
	} {
		args := append(strings.Fields(c.rules), "--cpus", "0.1", "--ram", fmt.Sprint(c.parts*part, "M"))
		_, client, err := s.Work(s.ctx, s.ctx, c.name, fmt.Sprint("10.77.2.", i+1), c.on, args...)
		harness.Check(t, err)
		s.clients = append(s.clients, client)
	}
	before, dump := s.places(t), filepath.Join(t.TempDir(), "cluster.txt")
	harness.Check(t, os.WriteFile(dump, []byte(s.run(t, 0, "dump")), 0o600))

	contains(t, s.run(t, 4, "capacity --lose n1"), "1 of 5 containers find no room", "anti-affinity")
	contains(t, s.run(t, 0, "simulate -f "+dump+" evacuate n1"), "104 stays on n1", "anti-affinity")
	contains(t, s.run(t, 4, "evacuate n1"), "1 of 5 containers cannot move", "with --relax anti-affinity")
	contains(t, s.run(t, 4, "evacuate n1 --relax anti-affinity --no-make-room"), "without --no-make-room")
	contains(t, s.run(t, 0, "simulate -f "+dump+" evacuate n1 --relax anti-affinity"), "makes room for 101", "6 moves")
	contains(t, s.run(t, 0, "evacuate n1 --relax anti-affinity --plan"), "STAGE", "makes room for 101", "breaks its anti-affinity")
	contains(t, s.run(t, 0, "evacuate --apply 1"), "6 moved, 0 fell back, 0 failed", "1 container(s) break a placement rule", "safe to power off")
	on := func(name string) string {
		var c cluster.Container
		harness.Check(t, s.JSON(s.ctx, &c, "show", name))
		return c.Node
	}
	if on("app") != on("cache") || on("web1") == on("web2") || on("kept") != "n2" {
		t.Errorf("a rule that was not relaxed is broken:\n%s", s.places(t))
	}
	contains(t, s.run(t, 0, "restore n1"), "6 moved")
	if after := s.places(t); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	s.unharmed(t)
}

// bridge: no command sends a container to a node that lacks its bridge.
func (s *site) bridge(t *testing.T) {
	_, err := s.Lab.Exec(s.ctx, "n3", "sh", "-ec", "ip link add br9 type bridge; ip link set br9 up")
	harness.Check(t, err)
	const create = "create br --ostemplate busybox --cpus 0.1 --ram 32M --diskspace 64M --bridge br9 --ipadd 10.99.0.2/24 --start"
	s.await(t, "the report of br9", func() bool { _, err := s.Must(s.ctx, strings.Fields(create+" --dry-run")...); return err == nil })
	contains(t, s.run(t, 0, create), "n3")
	contains(t, s.run(t, 9, "check br --to n2"), "no bridge br9")
	contains(t, s.run(t, 9, "check br"), "no bridge br9")
	contains(t, s.run(t, 4, "evacuate n3 --fallback restart --relax anti-affinity"), "no bridge br9")
	contains(t, s.run(t, 4, "capacity --lose n3"), "no bridge br9")
	contains(t, s.run(t, 0, "capacity --bridge br8"), "0 more containers", "no bridge br8")
	s.run(t, 0, "destroy br --force --yes")
}

// overQuota: the directories of n1 have no quota, so a container can outgrow what a target reserves for it.
func (s *site) overQuota(t *testing.T) {
	s.run(t, 0, "create fat --ostemplate busybox --cpus 0.1 --ram 64M --diskspace 20M --on n1 --start")
	s.run(t, 0, "exec fat -- dd if=/dev/urandom of=/big bs=1M count=40 conv=fsync")
	contains(t, s.run(t, 9, "check fat"), "over-quota", "--diskspace")
	contains(t, s.run(t, 4, "migrate fat --dry-run"), "--diskspace")
	contains(t, s.run(t, 4, "migrate fat --mode restart --dry-run"), "--diskspace")
	contains(t, s.run(t, 4, "evacuate n1 --dry-run --relax anti-affinity --fallback restart"), "--diskspace")
	contains(t, s.run(t, 4, "migrate fat"), "--diskspace")
	s.run(t, 0, "set fat --diskspace 64M")
	s.run(t, 0, "migrate fat")
}

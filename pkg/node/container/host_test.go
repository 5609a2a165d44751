package container

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestContainersSurviveAChangeOfCgroupParent(t *testing.T) {
	h := newHost(t)
	c, old := h.container("101"), h.cfg.CgroupParent
	h.started(c)
	pid := h.copyOf("101").Pid
	h.cfg.CgroupParent += "-new"
	h.restart()
	h.must(h.r.Sweep(t.Context(), nil))
	if got := h.copyOf("101").Pid; got != pid {
		t.Fatalf("init is %d, was %d", got, pid)
	}
	c.RunGen, c.Force = 2, true
	h.must(h.r.Stop(t.Context(), c))
	h.must(RemoveCgroupParent(old)) // fails unless it is empty
	c.RunGen = 3
	h.must(h.r.Start(t.Context(), c))
	if b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", h.copyOf("101").Pid)); !strings.Contains(string(b), "-new/101") {
		t.Errorf("cgroups after a restart: %s", b)
	}
}

func TestShutdownKeepsTheRecord(t *testing.T) {
	h := newHost(t)
	h.started(h.container("101"))
	h.must(h.r.ShutdownAll(t.Context()))
	if got := h.copyOf("101"); got.State != cluster.CopyStopped || got.RunGen != 1 || got.Epoch != 1 {
		t.Errorf("after shutdown: %+v", got)
	}
}

func TestMemoryLimitBelowUsageIsRefused(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	h.sh("101", "dd if=/dev/zero of=/dev/shm/fill bs=1M count=24")
	c.Spec.Resources.MemoryBytes, c.SpecGen = 16<<20, 2
	if err := h.r.Apply(t.Context(), c); err == nil || h.copyOf("101").State != cluster.CopyRunning {
		t.Errorf("err = %v, copy = %+v", err, h.copyOf("101"))
	}
}

// The agent repeats Apply, and does nothing else, until the epoch is recorded.
func TestRefusedLimitHoldsNothingElseBack(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	h.sh("101", "dd if=/dev/zero of=/dev/shm/fill bs=1M count=24")
	first := c.Spec
	c.Spec.Resources.MemoryBytes, c.Spec.NumProc, c.Spec.Hostname, c.SpecGen, c.Epoch = 16<<20, 77, "new", 2, 2
	if err := h.r.Apply(t.Context(), c); err == nil {
		t.Fatal("the limit was accepted")
	}
	inForce := func() string {
		got := h.copyOf("101")
		return fmt.Sprintf("epoch %d, parameters %d: %s %s %s", got.Epoch, got.SpecGen, h.sh("101", "hostname"),
			h.limit(c, "pids/pids.max", "pids.max"), h.limit(c, "memory/memory.limit_in_bytes", "memory.max"))
	}
	if got, want := inForce(), "epoch 2, parameters 1: new 77 67108864"; got != want {
		t.Errorf("%s, want %s", got, want)
	}

	// The masters take a change of the disk back if the order fails, so it is not begun.
	c.DiskBefore = new(c.Spec.Disk())
	c.Spec.Resources.DiskBytes, c.SpecGen, c.Epoch = 2<<30, 3, 3
	err := h.r.Apply(t.Context(), c)
	if rec, _, _ := h.r.copies.Held("101"); err == nil || rec.Epoch != 3 || rec.Spec.Spec.Disk() != *c.DiskBefore {
		t.Errorf("with a larger disk: %v, %+v", err, rec)
	}

	c.Spec, c.DiskBefore, c.SpecGen = first, nil, 4
	h.must(h.r.Apply(t.Context(), c))
	if got, want := inForce(), "epoch 3, parameters 4: bb101.test 4096 67108864"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestChangeAfterOneThatFailed(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	first := c.Spec
	inForce := func() string {
		return h.sh("101", "hostname; cat /etc/hostname /etc/resolvconf.conf; grep Cpus_allowed_list /proc/1/status")
	}
	blocked := func() bool {
		found, err := h.r.Blockers(t.Context(), "101")
		h.must(err)
		return strings.Contains(fmt.Sprint(found), "not wholly applied")
	}
	h.sh("101", ": >/etc/resolvconf.conf; rm /etc/resolv.conf; echo >/etc/resolv.conf; busybox mkdir -p /etc/resolvconf/resolv.conf.d; cd /etc/resolvconf/resolv.conf.d; : >head; busybox mkdir .head.vzcluster-new")
	want := inForce()
	c.Spec.Hostname, c.Spec.CPUMask, c.Spec.Net.Nameserver, c.SpecGen = "two", "0", []string{"192.0.2.53"}, 2
	if err := h.r.Apply(t.Context(), c); err == nil {
		t.Fatal("the change has not failed")
	}
	if !blocked() {
		t.Error("it could be dumped")
	}
	h.restart()
	h.sh("101", "rm -r /etc/resolvconf")
	c.Spec, c.SpecGen = first, 3
	h.must(h.r.Apply(t.Context(), c))
	if got := inForce(); got != want || blocked() {
		t.Errorf("it has\n%s\nwant\n%s", got, want)
	}

	h.sh("101", "hostname own")
	c.Spec.NumProc, c.SpecGen = 77, 4
	h.must(h.r.Apply(t.Context(), c))
	if got := h.sh("101", "hostname"); got != "own" {
		t.Errorf("another change has made the guest's own name %s", got)
	}
}

// The record has the new parameters before the disk is changed.
func TestChangeThatCameWithARefusedDisk(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	c.DiskBefore = new(c.Spec.Disk())
	c.Spec.Hostname, c.Spec.Layout, c.SpecGen = "two", cluster.LayoutImage, 2
	if err := h.r.Apply(t.Context(), c); err == nil {
		t.Fatal("the change has not failed")
	}
	c.Spec, c.DiskBefore, c.SpecGen = c.Spec.WithDisk(*c.DiskBefore), nil, 3
	h.must(h.r.Apply(t.Context(), c))
	if got := h.sh("101", "hostname"); got != "two" {
		t.Errorf("its name is %s", got)
	}
}

package master

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// site is a world whose nodes, of 4 GiB each, share a storage and report what is in use.
type site struct {
	*world
	api vzpb.ClusterClient

	mu    sync.Mutex
	used  map[string]uint64 // MiB by CTID; 10 unless it says otherwise
	hosts map[string]*vzpb.HostUsage
}

func inSite(t *testing.T, nodes int, f func(s *site)) {
	var names []string
	for i := range nodes {
		names = append(names, fmt.Sprint("n", i+1))
	}
	inWorld(t, 3, names, func(w *world) {
		api, done := w.client(0)
		defer done()
		s := &site{world: w, api: api, used: map[string]uint64{}, hosts: map[string]*vzpb.HostUsage{}}
		for _, name := range names {
			s.hosts[name] = &vzpb.HostUsage{}
		}
		for _, a := range w.agents {
			a.do(func() {
				a.info.Features.Format, a.usage, a.host = cluster.Format6, s.usage, func() *vzpb.HostUsage { return s.host(a) }
			})
		}
		w.share()
		f(s)
	})
}

func (s *site) usage(ctid string) *vzpb.Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &vzpb.Usage{AnonBytes: max(s.used[ctid], 10) << 20, Pids: 2}
}

// host adds a's containers to what it uses itself.
func (s *site) host(a *agent) *vzpb.HostUsage {
	var sum uint64
	for _, c := range a.copies {
		if c.State == string(cluster.CopyRunning) {
			sum += s.usage(c.Ctid).AnonBytes
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.hosts[a.name]
	return &vzpb.HostUsage{MemoryBytes: own.MemoryBytes + sum, MemoryTotalBytes: 4 << 30, MemoryPressure: own.MemoryPressure}
}

func (s *site) change(f func()) {
	s.mu.Lock()
	f()
	s.mu.Unlock()
	s.settle(2 * time.Second)
}

func ram(mib uint64) func(*cluster.Spec) {
	return func(s *cluster.Spec) { s.Resources.MemoryBytes = mib << 20 }
}

func (s *site) create(name, on string, edit ...func(*cluster.Spec)) (cluster.Container, []string, error) {
	r, err := s.api.CreateContainer(s.ctx, &vzpb.CreateContainerRequest{OpKey: s.opKey(), Name: name, On: on, SpecJson: spec(edit...), Start: true})
	if err != nil {
		return cluster.Container{}, nil, err
	}
	s.settle(2 * time.Second)
	return decodeJSON[cluster.Container](s.t, r.Json), r.Warnings, nil
}

func (s *site) run(name, on string, edit ...func(*cluster.Spec)) string {
	s.t.Helper()
	c, _, err := s.create(name, on, edit...)
	if err != nil {
		s.t.Fatal(err)
	}
	return c.CTID
}

func (s *site) trySettings(set cluster.PlacementSettings, fields ...string) error {
	b, _ := json.Marshal(set)
	_, err := s.api.SetPlacement(s.ctx, &vzpb.SetPlacementRequest{OpKey: s.opKey(), SettingsJson: b, Fields: fields})
	return err
}

func (s *site) settings(set cluster.PlacementSettings, fields ...string) {
	s.t.Helper()
	if err := s.trySettings(set, fields...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) share(percent int) {
	s.t.Helper()
	s.settings(cluster.PlacementSettings{RAMGuarantee: percent}, cluster.FieldRAMGuarantee)
}

func (s *site) refused(err error, text string) {
	s.t.Helper()
	if wantCode(s.t, text, err, codes.FailedPrecondition); err == nil || !strings.Contains(err.Error(), text) {
		s.t.Fatalf("%v does not say %q", err, text)
	}
}

// found is zero if verify has no such finding.
func (s *site) found(code string) cluster.Finding {
	s.t.Helper()
	r, err := s.api.Verify(s.ctx, &vzpb.VerifyRequest{})
	if err != nil {
		s.t.Fatal(err)
	}
	all := append(decodeJSON[[]cluster.Finding](s.t, r.Json), cluster.Finding{})
	return all[slices.IndexFunc(all, func(f cluster.Finding) bool { return f.Code == code || f.Code == "" })]
}

func TestGuaranteeIsReserved(t *testing.T) {
	inSite(t, 1, func(s *site) {
		s.run("a", "", ram(2048))
		s.run("b", "", ram(2048))
		_, _, err := s.create("c", "", ram(2048))
		s.refused(err, "2048 MiB memory short")
		s.share(25) // also for those that exist
		for i := range 4 {
			s.run(fmt.Sprint("c", i), "", ram(2048))
		}
		_, _, err = s.create("db", "", ram(2048), func(s *cluster.Spec) { s.MemoryGuarantee = 1536 << 20 })
		s.refused(err, "512 MiB memory short")
		s.refused(s.trySettings(cluster.PlacementSettings{RAMGuarantee: 50}, cluster.FieldRAMGuarantee), "would be guaranteed 6G")
		_, _, err = s.create("odd", "", ram(64), func(s *cluster.Spec) { s.MemoryGuarantee = 65 << 20 })
		wantCode(t, "a guarantee above the limit", err, codes.InvalidArgument)
		if got := s.agents["n1"].wanted.RamGuarantee; got != 25 {
			t.Errorf("the agent is told %d %%", got)
		}
	})
}

func TestMemoryInUseFiltersTargets(t *testing.T) {
	inSite(t, 3, func(s *site) {
		s.share(10)
		db, idle := s.run("db", "n1", withHA(0), ram(2048)), s.run("idle", "n2", ram(2048))
		s.change(func() { s.used[idle] = 200 })
		s.settle(20 * time.Second)
		if _, err := s.api.StopContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: idle}); err != nil {
			t.Fatal(err)
		}
		s.change(func() { s.used[db], s.hosts["n2"].MemoryBytes, s.hosts["n3"].MemoryPressure = 1000, 3800<<20, 0.3 })
		for _, to := range []string{"n2", "n3"} {
			_, err := s.migrate(s.api, db, to)
			s.refused(err, "by what is in use there")
		}
		_, err := s.api.StartContainer(s.ctx, &vzpb.ContainerOpRequest{OpKey: s.opKey(), Name: idle})
		s.refused(err, "--on auto")
		if f := s.found("memory-short"); f.Object != "node n2" || !strings.Contains(f.Text, "93 %") {
			t.Errorf("%+v", f)
		}
		if c, _, err := s.create("new", "", ram(2048)); c.Node != "n1" {
			t.Errorf("created on %q: %v", c.Node, err)
		}

		s.stop("n1")
		s.settle(time.Minute)
		rev := s.state().Rev()
		s.change(func() { s.hosts["n2"].MemoryBytes -= 200 << 20 })
		s.settle(10 * time.Second)
		if c := s.container(db); c.Node != "n1" || !strings.Contains(c.Reason, "memory in use") || s.state().Containers().Rev(db) > rev {
			t.Fatalf("without room: %+v", c)
		}
		s.change(func() { s.hosts["n3"].MemoryPressure = 0 })
		if s.settle(5 * time.Second); s.container(db).Node != "n3" {
			t.Errorf("with room: %+v", s.container(db))
		}
	})
}

// Neither a new leader, nor the plan before, nor a spent budget holds the relief up.
func TestShortNodeIsRelievedAtOnce(t *testing.T) {
	inSite(t, 3, func(s *site) {
		s.share(10)
		var all []string
		for i := range 6 {
			all = append(all, s.run(fmt.Sprint("c", i), "n1", ram(2048)))
		}
		on := func() (n int) {
			return len(slices.DeleteFunc(slices.Clone(all), func(ctid string) bool { return s.container(ctid).Node != "n1" }))
		}
		grow := func(mib uint64) {
			s.change(func() {
				for _, ctid := range all {
					s.used[ctid] = mib
				}
			})
			s.settle(15 * time.Second)
		}
		s.rebalance(cluster.Rebalance{Mode: cluster.RebalanceAuto, Budget: 1, Downtime: time.Second}, cluster.FieldMode, cluster.FieldBudget, cluster.FieldDowntime)
		if grow(530); on() != 6 {
			t.Fatalf("at 78 %%: %s", s.causes())
		}
		if grow(560); on() != 5 || !strings.Contains(s.causes(), "n1 is hot: 82 % of its 4G of memory are in use") {
			t.Fatalf("at 82 %%, %d are left: %s", on(), s.causes())
		}
		grow(700)
		if s.settle(time.Minute); on() != 5 || !strings.Contains(s.balance(false).Verdict, "n1 is hot") {
			t.Fatalf("at 85 %% without a budget, %d are left: %s", on(), s.balance(false).Verdict)
		}
		if grow(760); on() != 4 {
			t.Fatalf("at 93 %%, %d are left: %s", on(), s.causes())
		}
		for id, keeps := range map[string]bool{"1": true, "2": false} {
			if m, _ := s.state().Migrations().Get(id); m.KeepGoal != keeps {
				t.Errorf("the downtime goal of %+v", m)
			}
		}
	})
}

func TestDiskAndNetworkLoadMakeHot(t *testing.T) {
	for _, what := range []string{"disk", "network"} {
		inWorldWith(t, slowLeases, 1, []string{"n1", "n2"}, func(w *world) {
			begin := time.Now()
			bytes := func() (disk, net uint64) { // 30 MB/s
				if n := uint64(30e6 * time.Since(begin).Seconds()); what == "disk" {
					return n, 0
				}
				return 0, uint64(30e6 * time.Since(begin).Seconds())
			}
			w.burning(3, func(string, int) func(time.Time) float64 { return nil })
			var busy []string
			for c := range w.state().ContainersOn("n1") {
				busy = append(busy, c.CTID)
			}
			for _, a := range w.agents {
				host := &vzpb.HostUsage{DiskCapacityBps: 100e6, NetCapacityBps: 100e6}
				a.do(func() {
					a.usage = func(ctid string) *vzpb.Usage {
						u := &vzpb.Usage{}
						if slices.Contains(busy, ctid) {
							u.DiskWriteBytes, u.NetTxBytes = bytes()
						}
						return u
					}
					a.host = func() *vzpb.HostUsage {
						now := &vzpb.HostUsage{DiskCapacityBps: host.DiskCapacityBps, NetCapacityBps: host.NetCapacityBps}
						if disk, net := bytes(); a.name == "n1" {
							now.DiskBytes, now.NetBytes = 3*disk, 3*net
						}
						return now
					}
				})
			}
			w.settle(10 * time.Minute)
			if plans := w.balance(false).Plans; len(plans) != 1 || !strings.Contains(plans[0].Cause, "n1 is hot: its sustained "+what+" load") || !slices.Contains(busy, plans[0].Steps[0].CTID) {
				t.Errorf("%s: %s, %+v", what, w.balance(false).Verdict, plans)
			}
		})
	}
}

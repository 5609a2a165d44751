package migrate_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
)

// volumeEngine adds volumes to the fake runtime.
type volumeEngine struct {
	*nodetest.Runtime
	offers  *atomic.Int32 // that stand; both sides see it
	refusal error
}

func volumeDir(r *nodetest.Runtime, name string) string { return filepath.Join(r.Dir, "volumes", name) }

func (e volumeEngine) Offer(context.Context, migrate.Attempt) (func(), error) {
	if e.refusal != nil {
		return nil, e.refusal
	}
	e.offers.Store(1)
	return func() { e.offers.Store(0) }, nil
}

func (e volumeEngine) Volume(_ context.Context, _ migrate.Attempt, name string) (string, bool, error) {
	return volumeDir(e.Runtime, name), false, nil
}

func (e volumeEngine) TrackVolume(context.Context, migrate.Attempt, string) (rootsync.Tracker, error) {
	return nil, errors.New("no tracker")
}

func (e volumeEngine) Reserve(ctx context.Context, a migrate.Attempt) (string, error) {
	if len(a.Container.Spec.Binds) > 0 && e.offers.Load() == 0 {
		return "", errors.New("no proof")
	}
	return e.Runtime.Reserve(ctx, a)
}

func (e volumeEngine) StagedVolume(_ context.Context, _ migrate.Attempt, name string) (string, error) {
	return volumeDir(e.Runtime, name), os.MkdirAll(volumeDir(e.Runtime, name), 0o700)
}

// withVolumes gives the container two local volumes, a shared one and a bind mount.
func withVolumes(s *stage) {
	spec := &s.attempt.Container.Spec
	spec.Volumes = []cluster.Volume{{Name: "a", MountPoint: "/a", Bytes: 64 << 20}, {Name: "nfs", Bytes: 64 << 20, Storage: "nfs"}, {Name: "b", Bytes: 64 << 20}}
	spec.Binds = []cluster.Bind{{Source: "/srv", MountPoint: "/srv", Shared: true}}
	offers := &atomic.Int32{}
	s.from, s.to = volumeEngine{Runtime: s.src, offers: offers}, volumeEngine{Runtime: s.dst, offers: offers}
	for _, v := range spec.Volumes {
		must(s.t, os.MkdirAll(volumeDir(s.src, v.Name), 0o755))
		for i := range 200 {
			must(s.t, os.WriteFile(filepath.Join(volumeDir(s.src, v.Name), fmt.Sprint(i)), []byte(strings.Repeat(v.Name, i*100)), 0o600))
		}
	}
}

// expectVolumes checks that these volumes have arrived, and no others.
func (s *stage) expectVolumes(names ...string) {
	s.t.Helper()
	if m := s.until("the end", over); m.Phase != cluster.PhaseDone {
		s.t.Fatalf("ended in %s: %s", m.Phase, m.Reason)
	}
	if got, _ := os.ReadDir(volumeDir(s.dst, "")); len(got) != len(names) {
		s.t.Errorf("volumes at the target: %v, want %v", got, names)
	}
	for _, name := range names {
		if !slices.Equal(listing(s.t, volumeDir(s.dst, name)), listing(s.t, volumeDir(s.src, name))) {
			s.t.Errorf("volume %s differs", name)
		}
	}
	if s.from.(volumeEngine).offers.Load() != 0 {
		s.t.Error("the offer was not withdrawn")
	}
}

func TestVolumesMove(t *testing.T) {
	for _, mode := range []string{cluster.ModeAuto, cluster.ModeStopCopy, cluster.ModeRestart, cluster.ModeCold} {
		t.Run(mode, func(t *testing.T) {
			s := newStage(t, withVolumes, func(s *stage) {
				s.rec.Mode = mode
				s.src.Hook = func(_ context.Context, call, _ string) error { // only the last round can bring these
					if call != "Freeze" && call != "Halt" {
						return nil
					}
					return errors.Join(os.Remove(filepath.Join(volumeDir(s.src, "a"), "7")), os.WriteFile(filepath.Join(volumeDir(s.src, "b"), "late"), []byte("x"), 0o600))
				}
			})
			s.expectVolumes("a", "b")
			if _, err := os.Stat(filepath.Join(volumeDir(s.dst, "b"), "late")); err != nil {
				t.Error(err)
			}
			if n := s.source.r.Status().Stats.RootfsFiles; n < 400 {
				t.Errorf("%d files are counted", n)
			}
		})
	}
}

func TestStorageChangeCopiesAll(t *testing.T) {
	newStage(t, withVolumes, func(s *stage) { s.attempt.Storage = new(string) }).expectVolumes("a", "nfs", "b")
}

func TestVolumesOutliveAgents(t *testing.T) {
	for name, restart := range map[string]func(*stage){
		"source": func(s *stage) { s.killSource(); s.startSource() },
		"target": func(s *stage) { s.killTarget(); s.startTarget() },
	} {
		t.Run(name+" after the vote", func(t *testing.T) {
			s := newStage(t, withVolumes)
			s.vote()
			restart(s)
			s.expectVolumes("a", "b")
		})
	}
}

func TestVolumesRefused(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*stage)
		want   string
	}{
		"by the source's engine": {func(s *stage) { s.from = s.src }, "cannot move volumes"},
		"by the target's engine": {func(s *stage) { s.to = s.dst }, "cannot move volumes"},
		"pinned":                 {func(s *stage) { s.from = volumeEngine{Runtime: s.src, refusal: errors.New("pinned")} }, "pinned"},
		"too large":              {func(s *stage) { s.attempt.Container.Spec.Volumes[2].Bytes = 1 << 20 }, "volume b: "},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStage(t, withVolumes, c.change)
			if m := s.until("the end", over); m.Phase != cluster.PhaseFailed || !strings.Contains(m.Reason, c.want) {
				t.Errorf("ended in %s: %s", m.Phase, m.Reason)
			}
			if slices.Contains(s.src.Calls(), "Freeze 101") {
				t.Error("it was frozen")
			}
			s.expect(s.src, 4)
		})
	}
}

package rootcopy

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// withVolumes fills the root and two volumes with 12 MiB each.
func withVolumes(t *testing.T, l *lab) Config {
	cfg := Config{Root: l.src, Dial: l.dial, Streams: 3}
	for _, name := range []string{"a", "bb"} {
		cfg.Volumes = append(cfg.Volumes, Volume{Name: name, Dir: t.TempDir()})
		l.taker.Volumes = append(l.taker.Volumes, Place{Name: name, Dir: t.TempDir()})
	}
	for i, dir := range []string{l.src, cfg.Volumes[0].Dir, cfg.Volumes[1].Dir} {
		for j := range 3 {
			write(t, dir, fmt.Sprint(i, "-", j), 4<<20+i)
		}
	}
	return cfg
}

func TestVolumesResume(t *testing.T) {
	for _, cut := range []int64{2 << 20, 14 << 20, 26 << 20} { // in each tree's turn
		l := newLab(t, rootsync.Limits{})
		cfg := withVolumes(t, l)
		c, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		l.cutAfter.Store(cut)
		if _, err := c.Round(t.Context(), false); !errors.Is(err, ErrBroken) {
			t.Fatalf("over a link that was cut: %v", err)
		}
		l.cutAfter.Store(0)
		if err := c.Connect(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Round(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		l.equal(t)
		for i, v := range cfg.Volumes {
			if err := treetest.Compare(v.Dir, l.taker.Volumes[i].Dir, treetest.Options{}); err != nil {
				t.Error(err)
			}
		}
		if got := l.taker.taker.Trees().VolumeSums(); !maps.Equal(got, c.VolumeSums()) {
			t.Errorf("received %v, sent %v", got, c.VolumeSums())
		}
	}
}

func TestVolumeOverLimit(t *testing.T) {
	l := newLab(t, rootsync.Limits{})
	cfg := withVolumes(t, l)
	l.taker.Volumes[1].Limits = rootsync.Limits{Bytes: 6 << 20, Volume: true}
	var refused *RefusedError
	if _, err := Copy(t.Context(), cfg); !errors.As(err, &refused) || !strings.Contains(refused.Reason, "volume bb: ") {
		t.Errorf("got %v", err)
	}
}

// The end of a round may hear of a lane's failure before the lane has reported it.
func TestEndOfRoundNamesTheVolume(t *testing.T) {
	trees, err := openTrees([]Place{{Dir: t.TempDir()}, {Name: "b", Dir: t.TempDir()}})
	if err != nil {
		t.Fatal(err)
	}
	defer trees.close()
	trees[1].Fail(errors.New("full"))
	if err := trees.EndRound(t.Context(), &vzpb.TransferRoundEnd{Volumes: []uint64{1}}); err == nil || err.Error() != "volume b: full" {
		t.Errorf("got %v", err)
	}
}

func TestSidesMustAgreeOnVolumes(t *testing.T) {
	l := newLab(t, rootsync.Limits{})
	cfg := withVolumes(t, l)
	cfg.Volumes = nil // as an agent of an earlier release
	var refused *RefusedError
	if _, err := Copy(t.Context(), cfg); !errors.As(err, &refused) {
		t.Errorf("got %v", err)
	}
}

package carry

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// copier carries a string between two hosts.
type copier struct {
	Saved string
	host  *string
	lossy bool
}

func (*copier) Name() string { return "copier" }

func (u *copier) Save(g *Guest) error {
	if u.Saved = *u.host; u.Saved != "" {
		g.Require(u, "the string")
	}
	return nil
}

func (u *copier) Restore(*Guest, Stage) error {
	if !u.lossy {
		*u.host = u.Saved
	}
	return nil
}

func (u *copier) Inventory(*Guest) ([]string, error) { return []string{*u.host}, nil }

func armCopier(t *testing.T, state *string, peer ...string) (*Source, error) {
	return Arm(t.Context(), &Guest{}, func() []Unit { return []Unit{&copier{host: state}} }, peer)
}

func images(t *testing.T, state string, peer ...string) string {
	dir := t.TempDir()
	s, err := armCopier(t, &state, peer...)
	if err == nil {
		err = errors.Join(s.Save(t.Context()), s.Write(t.Context(), dir))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func restore(dir string, units ...Unit) error {
	target, err := Prepare(&Guest{}, units)
	return errors.Join(err, target.Load(dir), target.Restore(1, Held))
}

func TestRestoreIsCompared(t *testing.T) {
	dir := images(t, "state \xff", "copier")
	var there string
	if err := restore(dir, &copier{host: &there, lossy: true}); err == nil || !strings.Contains(err.Error(), "state") {
		t.Errorf("a loss gives %v", err)
	}
	if err := restore(dir); err == nil {
		t.Error("state of an unknown unit is dropped")
	}
	if err := restore(dir, &copier{host: &there}); err != nil || there != "state \xff" {
		t.Errorf("restored %q, %v", there, err)
	}
}

func TestPeerWithoutUnits(t *testing.T) {
	dir := images(t, "")
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("an old target gets %v", files)
	}
	state := "state"
	if err := restore(dir, &copier{host: &state}); err != nil || state != "state" {
		t.Errorf("a unit has run without saved state: %q, %v", state, err)
	}
	var found cluster.Blockers
	if _, err := armCopier(t, &state); !errors.As(err, &found) || found[0].Code != "old-agent" {
		t.Errorf("state for an old target gives %v", err)
	}
	state = ""
	s, err := armCopier(t, &state)
	if state = "late"; err != nil || s.Save(t.Context()) == nil {
		t.Errorf("state that appears after Arm is dropped (%v)", err)
	}
}

// condition is busy for the reason that it returns.
type condition func() string

func (condition) Name() string { return "condition" }

func (c condition) Busy(*Guest) ([]cluster.Blocker, error) {
	if reason := c(); reason != "" {
		return []cluster.Blocker{{Reason: reason}}, nil
	}
	return nil, nil
}

func busyFor(d time.Duration) condition {
	end := time.Now().Add(d)
	return func() string {
		if time.Now().Before(end) {
			return "for " + d.String()
		}
		return ""
	}
}

func TestCheckReportsWhatLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := 0
		churn := condition(func() string { n++; return strconv.Itoa(n) })
		found, err := Check(t.Context(), &Guest{}, []Unit{churn, busyFor(time.Second), busyFor(3 * time.Second)}, 2*time.Second)
		if err != nil || !slices.Equal(found, cluster.Blockers{{Reason: "for 3s", Transient: true}}) {
			t.Errorf("found %v, %v", found, err)
		}
	})
}

// changing names another process at each look.
type changing struct {
	code   string
	stable bool
	pid    int
}

func (*changing) Name() string { return "changing" }

func (u *changing) Detect(g *Guest) ([]cluster.Blocker, error) {
	u.pid++
	b := cluster.Blocker{Code: u.code, PID: u.pid}
	if u.stable {
		b = g.Stable(b)
	}
	return []cluster.Blocker{b}, nil
}

func TestCheckKeepsStableBlockers(t *testing.T) {
	units := []Unit{&changing{code: "a", stable: true}, &changing{code: "a", pid: 10}, &changing{code: "b", stable: true}}
	found, err := Check(t.Context(), &Guest{}, units, 0)
	if err != nil || !slices.Equal(found, cluster.Blockers{{Code: "a", PID: 1}, {Code: "b", PID: 1}}) {
		t.Errorf("found %v, %v", found, err)
	}
}

// scripted finds its blockers one at each look, and then the last one for ever.
type scripted []cluster.Blocker

func (*scripted) Name() string { return "scripted" }

func (u *scripted) Detect(*Guest) ([]cluster.Blocker, error) {
	now := (*u)[:1]
	if len(*u) > 1 {
		*u = (*u)[1:]
	}
	return now, nil
}

func TestCheckFollowsBlockersThatChange(t *testing.T) {
	for name, c := range map[string]struct {
		looks scripted
		want  cluster.Blockers
	}{
		"renamed":      {scripted{{PID: 1, Command: "a"}, {PID: 1, Command: "b"}, {PID: 1, Command: "c"}}, cluster.Blockers{{PID: 1, Command: "b"}}},
		"handed on":    {scripted{{PID: 1}, {PID: 2}}, cluster.Blockers{{PID: 2}}},
		"only passing": {scripted{{PID: 1}, {PID: 2}, {PID: 3}, {PID: 4}, {PID: 5}, {PID: 6}}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			if found, err := Check(t.Context(), &Guest{}, []Unit{&c.looks}, 0); err != nil || !slices.Equal(found, c.want) {
				t.Errorf("%s: found %v, %v", name, found, err)
			}
		})
	}
}

// starting is a service whose mounts are half built until end. It begins between the two halves of the first look.
type starting struct {
	busyPID int
	end     time.Time
	begun   bool
}

func (*starting) Name() string { return "starting" }

func (u *starting) shows(b cluster.Blocker) ([]cluster.Blocker, error) {
	if u.begun && time.Now().Before(u.end) {
		return []cluster.Blocker{b}, nil
	}
	return nil, nil
}

func (u *starting) Busy(*Guest) ([]cluster.Blocker, error) {
	return u.shows(cluster.Blocker{PID: u.busyPID, Reason: "starts"})
}

func (u *starting) Detect(*Guest) ([]cluster.Blocker, error) {
	u.begun = true
	return u.shows(cluster.Blocker{PID: 7, Reason: "mount"})
}

func TestCheckWaitsForAProcessThatBecameBusy(t *testing.T) {
	mount := cluster.Blockers{{PID: 7, Reason: "mount"}}
	for name, c := range map[string]struct {
		busyPID int
		lasts   time.Duration
		want    cluster.Blockers
	}{
		"ends in time":    {7, time.Second, nil},
		"lasts":           {7, time.Minute, mount},
		"another process": {8, time.Second, mount},
	} {
		synctest.Test(t, func(t *testing.T) {
			units := []Unit{&starting{busyPID: c.busyPID, end: time.Now().Add(c.lasts)}}
			if found, err := Check(t.Context(), &Guest{}, units, 5*time.Second); err != nil || !slices.Equal(found, c.want) {
				t.Errorf("%s: found %v, %v", name, found, err)
			}
		})
	}
}

func TestFreezeDrains(t *testing.T) {
	for d, want := range map[time.Duration]string{0: "freeze ", time.Second: "freeze drain freeze ", time.Hour: "freeze drain refusal"} {
		synctest.Test(t, func(t *testing.T) {
			var got string
			step := func(name string) func() error { return func() error { got += name + " "; return nil } }
			s := Source{turn: make(chan struct{}, 1), guest: &Guest{}, units: []Unit{busyFor(d)}}
			if s.Quiet(t.Context(), step("freeze"), step("drain")) != nil || s.Frozen(t.Context()) != nil {
				got += "refusal"
			}
			if got != want {
				t.Errorf("busy for %v: %q, want %q", d, got, want)
			}
		})
	}
}

func TestImagesNeedTheFeaturesOfTheirCRIU(t *testing.T) {
	dir, state := t.TempDir(), "state"
	units := func() []Unit { return []Unit{&copier{host: &state}} }
	s, err := Arm(t.Context(), &Guest{Features: []string{"both", "source"}}, units, []string{"copier", CRIUFeature("both")})
	if err == nil {
		err = errors.Join(s.Save(t.Context()), s.Write(t.Context(), dir))
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := restore(dir, units()...); err == nil || !strings.Contains(err.Error(), `"both"`) {
		t.Errorf("a stock CRIU gives %v", err)
	}
	target, _ := Prepare(&Guest{Features: []string{"both"}}, units())
	if err := target.Load(dir); err != nil {
		t.Error(err)
	}
}

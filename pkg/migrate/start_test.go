package migrate_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// However late the target turns out unfit before its vote, nothing is committed; and the source is stopped only after the last trial.
func TestUnfitTargetIsNotCommittedTo(t *testing.T) {
	for _, tc := range []struct {
		mode, call string
		touched    bool
	}{
		{cluster.ModeRestart, "TryStart", false}, {cluster.ModeRestart, "TryStartStaged", false}, {cluster.ModeRestart, "CheckNetworks", true},
		{cluster.ModeCold, "TryStart", false}, {cluster.ModeAuto, "CheckNetworks", false},
	} {
		t.Run(tc.mode+"/"+tc.call, func(t *testing.T) {
			s := newStage(t)
			s.rec.Mode = tc.mode
			s.fillRoot(5)
			s.dst.Hook = func(_ context.Context, call, _ string) error {
				if call == tc.call {
					return errInjected
				}
				return nil
			}
			if m := s.until("the end", over); m.Phase != cluster.PhaseFailed || !strings.Contains(m.Reason, "cannot be started") {
				t.Errorf("ended in %s: %s", m.Phase, m.Reason)
			}
			if calls := s.src.Calls(); !tc.touched && (slices.Contains(calls, "Halt 101") || slices.Contains(calls, "Freeze 101")) {
				t.Errorf("the source did %v", calls)
			}
		})
	}
}

func TestFailedStartEndsTheMigration(t *testing.T) {
	s := newStage(t)
	s.rec.Mode = cluster.ModeRestart
	s.fillRoot(5)
	s.dst.Hook = func(_ context.Context, call, _ string) error {
		if call == "Start" {
			return errInjected
		}
		return nil
	}
	s.until("the end", over)
	s.killTarget()
	s.startTarget()
	if st := s.target.r.Status().Stats; st == nil || !st.NotStarted || !strings.Contains(st.Lost, errInjected.Error()) {
		t.Errorf("the next agent reports %+v", st)
	}
}

package raftlog_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A new leader has heard of no follower yet. That is no alarm, but a follower that stays silent becomes one.
func TestNewLeaderGivesFollowersTimeToAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := three(t, nil)
		_ = all[0].stop() // its context has ended
		leader := all[1]
		select {
		case <-all[1].led:
		case <-all[2].led:
			leader = all[2]
		}
		for range 25 {
			if alarms := leader.Alarms(); len(alarms) > 0 {
				t.Fatalf("just after the election: %q", alarms)
			}
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(3 * time.Second)
		if alarms := leader.Alarms(); !slices.Equal(alarms, []string{"master " + id(0) + " does not answer"}) {
			t.Errorf("later: %q", alarms)
		}
	})
}

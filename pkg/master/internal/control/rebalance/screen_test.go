package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/balance"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// screened plans to move the first two movable containers of so many on one node. Each check takes the given time.
func screened(containers int, takes time.Duration, check func(ctid string) (cluster.Blockers, error)) (moved []string, warnings string) {
	ctl := Controller{Blockers: func(ctx context.Context, _ cluster.Node, c cluster.Container) (cluster.Blockers, string, error) {
		if err := wait.Sleep(ctx, takes); err != nil {
			return nil, "", err
		}
		found, err := check(c.CTID)
		return found, "", err
	}}
	var v balance.View
	for i := range containers {
		v.Snapshot.Containers = append(v.Snapshot.Containers, scheduler.Container{ID: fmt.Sprint(101 + i), Node: "n1"})
	}
	var s Screening
	p := ctl.Screened(context.Background(), new(store.State), &s, v, func(v balance.View) *scheduler.Plan {
		var p scheduler.Plan
		for _, c := range v.Snapshot.Containers {
			if c.Fixed == "" && len(p.Moves) < 2 {
				p.Moves = append(p.Moves, scheduler.Move{Container: c.ID, From: c.Node, To: "n2"})
			}
		}
		return &p
	})
	for _, m := range p.Moves {
		moved = append(moved, m.Container)
	}
	var warned cluster.Plan
	s.Warn(&warned, p)
	return moved, strings.Join(warned.Warnings, "\n")
}

func TestSlowChecksFindAllBlockers(t *testing.T) {
	for _, containers := range []int{4, 12} {
		synctest.Test(t, func(t *testing.T) {
			moved, warnings := screened(containers, 3*time.Second, func(ctid string) (cluster.Blockers, error) {
				if ctid == "102" {
					return nil, nil
				}
				return cluster.Blockers{{Code: cluster.BlockerInode, Reason: "a database"}}, nil
			})
			if !slices.Equal(moved, []string{"102"}) || strings.Count(warnings, "cannot be moved live") != containers-1 {
				t.Errorf("of %d containers only 102 can move, but %v do:\n%s", containers, moved, warnings)
			}
		})
	}
}

func TestPlanNamesUncheckedContainers(t *testing.T) {
	for want, takes := range map[string]time.Duration{"the disk is broken": 0, "did not answer in time": time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			moved, warnings := screened(3, takes, func(string) (cluster.Blockers, error) { return nil, errors.New("the disk is broken") })
			if len(moved) != 2 || strings.Count(warnings, want) != 2 || !strings.Contains(warnings, "container 102 was not checked") {
				t.Errorf("%v move, with these warnings:\n%s", moved, warnings)
			}
		})
	}
}

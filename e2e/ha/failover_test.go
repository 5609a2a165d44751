package ha

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/node/guard"
)

// promised is how long after its node's death a container is started elsewhere; its start comes on top.
const promised = 25 * time.Second

// uptime is the time that ledgers write.
func uptime() time.Duration { return guard.HostClock.Boot() }

// victim is a node that something is done to, with its witness.
type victim struct {
	node string
	how  string
	do   func(ctx context.Context) error
	undo func(ctx context.Context) error

	led    *ledger
	frozen time.Duration // when it was first seen to stand still, 0: never
	given  time.Duration // when its container was first seen to be another node's
	twice  string        // what was seen of two running copies
}

func cutOff(node string) *victim {
	return &victim{node: node, how: "cut off from everybody",
		do:   func(ctx context.Context) error { return c.Lab.Cut(ctx, []string{node}, nil) },
		undo: func(ctx context.Context) error { return c.Lab.Heal(ctx) }}
}

func powerOff(node string) *victim {
	return &victim{node: node, how: "powered off",
		do:   func(context.Context) error { return c.Lab.Poweroff(node) },
		undo: func(context.Context) error { return c.Lab.Start(node) }}
}

func stopAgent(node string) *victim {
	return &victim{node: node, how: "its agent is stopped (SIGSTOP)",
		do:   func(context.Context) error { return c.Lab.Kill(node, lab.RoleNode, unix.SIGSTOP) },
		undo: func(context.Context) error { return c.Lab.Kill(node, lab.RoleNode, unix.SIGCONT) }}
}

// watch looks at the kernel until ctx ends: never do two copies run.
func (v *victim) watch(ctx context.Context) {
	for ctx.Err() == nil {
		copies, err := c.KernelCopies(v.led.ctid)
		if err != nil {
			continue
		}
		var running []string
		for _, p := range copies {
			if !p.Frozen {
				running = append(running, p.Host)
			} else if p.Host == v.node && v.frozen == 0 {
				v.frozen = uptime()
			}
		}
		if len(running) > 1 {
			v.twice = strings.Join(running, " and ")
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Each node is cut off once, one loses its power, one its agent, and one agent is shut down in order. What was on a lost node is served
// elsewhere in time, and at no instant do two copies run.
func TestNodesDie(t *testing.T) {
	for _, round := range []struct {
		lost []*victim
		left string // a node whose agent ends in order
	}{
		{[]*victim{cutOff("n1"), powerOff("n2")}, "n4"},
		{[]*victim{cutOff("n2"), stopAgent("n3")}, ""},
		{[]*victim{cutOff("n3"), cutOff("n4")}, ""},
	} {
		var names []string
		for _, v := range round.lost {
			names = append(names, v.node)
		}
		t.Run(strings.Join(names, "+"), func(t *testing.T) { die(t, round.lost, round.left) })
	}
}

func die(t *testing.T, lost []*victim, left string) {
	ctx := harness.Context(t, 2*time.Minute)
	online(t, ctx)
	for i, v := range lost {
		v.led = newLedger(t, ctx, "led-"+v.node, v.node, true, "--ha-priority", fmt.Sprint(i))
	}
	var stays *ledger
	if left != "" {
		stays = newLedger(t, ctx, "stays", left, true)
		if err := c.Lab.Kill(left, lab.RoleNode, syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	watching, end := context.WithCancel(ctx)
	defer end()
	done := make(chan struct{}, len(lost))
	for _, v := range lost {
		go func() {
			defer func() { done <- struct{}{} }()
			v.watch(watching)
		}()
	}
	at := uptime() // the wall clock may be set meanwhile
	for _, v := range lost {
		if err := v.do(ctx); err != nil {
			t.Fatal(err)
		}
	}
	for _, v := range lost {
		harness.Await(t, ctx, "the fail-over", func() error {
			r, err := c.Container(ctx, v.led.name)
			if v.given = uptime(); err == nil && r.Node == v.node {
				err = fmt.Errorf("%s is still on %s", v.led.name, r.Node)
			}
			return err
		})
	}
	for _, v := range lost {
		v.led.await(t, ctx, "served by another node", func(all []line) bool { return all[len(all)-1].node != v.node })
	}
	for _, v := range lost {
		if err := v.undo(ctx); err != nil {
			t.Error(err)
		}
	}
	if stays != nil {
		stays.goesOn(t, ctx)
		if err := c.Lab.Start(left); err != nil {
			t.Error(err)
		}
	}
	online(t, ctx)
	for _, v := range lost {
		// The lost node has let go of its copy, and the new one runs on.
		if _, err := c.OneCopy(ctx, v.led.name, 30*time.Second); err != nil {
			t.Errorf("%s: %v", v.led.name, err)
		}
		v.led.goesOn(t, ctx)
	}
	end()
	for range lost {
		<-done
	}
	for _, v := range lost {
		v.judge(t, ctx, at)
	}
	if stays != nil {
		if last := stays.check(t); last[len(last)-1].epoch != 1 {
			t.Errorf("the agent of %s was shut down in order, and its container was started again: %+v", left, last[len(last)-1])
		}
	}
}

// judge compares what was seen with what is promised. at is when the node was lost.
func (v *victim) judge(t *testing.T, ctx context.Context, at time.Duration) {
	t.Helper()
	all := v.led.check(t)
	r, err := c.Container(ctx, v.led.name)
	if err != nil {
		t.Fatal(err)
	}
	var last, first line
	for _, e := range all {
		if e.epoch == 1 {
			last = e
		} else if first.node == "" {
			first = e
		}
	}
	decided := v.given - at
	t.Logf("%s %s: last line there after %.1f s, given to %s after %.1f s (promised: %v), first line here after %.1f s",
		v.node, v.how, (last.at - at).Seconds(), r.Failover.From+"->"+first.node, decided.Seconds(), promised, (first.at - at).Seconds())
	if decided > promised {
		t.Errorf("%s was started elsewhere only after %v", v.led.name, decided)
	}
	if first.epoch != 2 || r.Failover.Count != 1 {
		t.Errorf("it went on at epoch %d after %d fail-overs, want 2 after 1", first.epoch, r.Failover.Count)
	}
	if v.twice != "" {
		t.Errorf("two copies of %s ran, on %s", v.led.name, v.twice)
	}
	if strings.HasPrefix(v.how, "powered") {
		return
	}
	lease := 15 * time.Second
	t.Logf("%s: the guard froze it after %.1f s, with a lease of %v", v.node, (v.frozen - at).Seconds(), lease)
	if v.frozen == 0 || v.frozen-at > lease+2*time.Second {
		t.Errorf("%s was frozen after %v", v.led.name, v.frozen-at)
	}
	if last.at-at > lease+time.Second {
		t.Errorf("%s wrote %v after its node was lost", v.led.name, last.at-at)
	}
}

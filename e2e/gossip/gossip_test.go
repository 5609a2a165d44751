package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/member"
)

// 200 members of the gossip, on real sockets and by the kernel's clock, of which each knows one other at its start: within 30 s everybody has heard
// that all are there. (TestConvergence of pkg/member is the same in virtual time.)
func TestGossipConverges(t *testing.T) {
	const members, limit = 200, 30 * time.Second
	goFirst(t)
	// The members share one heap. Collecting it at the usual rate takes a third of the CPU time, and they begin to suspect each other.
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	keys := cluster.Keyring{ID: cluster.KeyringID, Gen: 1, Keys: []cluster.GossipKey{{ID: "k1", Secret: bytes.Repeat([]byte{1}, member.KeyBytes)}}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	var all []*member.List
	for i := range members {
		s := cluster.GossipSetup{Cluster: "many", Keyring: keys}
		if i > 0 {
			s.Seeds = []string{all[rand.IntN(i)].Self()}
		}
		kind := identity.Node
		if i < 3 {
			kind = identity.Master
		}
		l, err := member.New(member.Config{Kind: kind, Name: fmt.Sprintf("h%d", i), Listen: "127.0.0.1:0", API: "127.0.0.1:7700", Log: slog.New(slog.DiscardHandler)})
		if err == nil {
			err = l.Use(s)
		}
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			if err := l.Run(ctx); err != nil {
				t.Errorf("h%d: %v", i, err)
			}
		})
		for l.Self() == "" && !t.Failed() {
			time.Sleep(time.Millisecond)
		}
		all = append(all, l)
	}
	begin := time.Now()
	for took := time.Duration(0); ; took = time.Since(begin) {
		// Who has heard of everybody is done: somebody may be missed for a moment later.
		for len(all) > 0 && alive(all[0]) == members {
			all = all[1:]
		}
		if len(all) == 0 {
			t.Logf("%d members know each other after %v", members, took.Round(time.Millisecond))
			return
		}
		if took >= limit {
			t.Fatalf("after %v somebody knows only %d of %d members", took, alive(all[0]), members)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// goFirst has this process run before others: it does the work of 200 hosts, and one that waits for a CPU is missed by the others.
func goFirst(t *testing.T) {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		id, _ := strconv.Atoi(task.Name())
		if err := unix.SchedSetAttr(id, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1}, 0); err != nil && !errors.Is(err, unix.ESRCH) {
			t.Logf("without priority over others: %v", err)
			return
		}
	}
}

func alive(l *member.List) (n int) {
	for _, g := range l.Members() {
		if g.State == cluster.GossipAlive {
			n++
		}
	}
	return n
}

package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	// keeperTick is the longest time between two steps of a keeper.
	keeperTick = time.Second
	// firstRepair is how soon a gateway that has begun to answer is announced again. The pause doubles up to networkPeriod.
	firstRepair = 100 * time.Millisecond
	// unfitFor is how long a node that has failed as a gateway is not tried again.
	unfitFor = time.Minute
	// keepConnections is how long a gateway that has resigned keeps them for the next one.
	keepConnections = 2 * time.Minute
)

// keeper carries out what is ordered about one network's gateway. Each has a goroutine, so that none delays another's deadline.
type keeper struct {
	g    *gateways
	news chan struct{}

	// Guarded by g.mu.
	want     storedRole
	gone     bool                     // the node is to have no part in it
	ahead    bool                     // the leader's record is older than want
	lease    time.Duration            // the last one that came with want
	promises map[uint64]time.Duration // as a witness, by the gateway's epoch: until when
	done     cluster.GatewayReport
	unfit    string
	saved    [][]byte // the connections when it resigned; nil: none are known
	savedAt  time.Duration

	// Of the goroutine.
	stored   storedRole // on the disk
	since    uint64     // of the role that the host may be set up for
	resigned bool       // the host is known not to be set up
	serving  bool       // this life of the agent has set it up
	rules    string
	zone     cluster.Zone
	lost     string
	until    time.Duration // the deadline in force
	vouched  witnessWord
	repairAt time.Duration
	pause    time.Duration // before the repair after that
	failures int           // in a row
	failed   error
	failedAt time.Duration
	checked  string // the rules for which checkErr was found
	checkAt  time.Duration
	checkErr error
}

func (g *gateways) newKeeper(want, stored storedRole) *keeper {
	k := &keeper{g: g, news: make(chan struct{}, 1), want: want, stored: stored, promises: map[uint64]time.Duration{}}
	if stored.Network.GatewayNode == g.a.cfg.Name {
		k.since = stored.Network.Role.Since
	}
	k.promises[0] = promiseEnd(g.started) // an earlier life may have promised anything until then
	return k
}

func (k *keeper) poke() {
	wait.TrySend(k.news, struct{}{})
}

func (k *keeper) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.news:
		case <-timer.C:
		}
		if k.step(ctx) {
			return
		}
		wait := keeperTick
		if left := k.repairAt - k.g.a.cfg.Clock(); left > 0 {
			wait = min(wait, left)
		}
		timer.Reset(wait)
	}
}

// step brings the host and its disk in line with the order, and only then reports the order's epoch. ended: the keeper is no more.
func (k *keeper) step(ctx context.Context) (ended bool) {
	g, self := k.g, k.g.a.cfg.Name
	g.mu.Lock()
	want, gone, lease := k.want, k.gone, k.lease
	if g.a.cfg.Clock()-k.savedAt > keepConnections {
		k.saved = nil
	}
	g.mu.Unlock()
	n := want.Network
	mine := !gone && n.GatewayNode == self
	if !mine || !n.MayAnswer(self) || k.since != 0 && k.since != n.Role.Since {
		if err := k.resign(n); err != nil {
			g.a.log.Error("give up the gateway", "network", n.Name, "err", err)
			return false
		}
	}
	if gone {
		return k.forget(n.ID)
	}
	obeyed := true
	if n.MayAnswer(self) {
		k.since = n.Role.Since
		obeyed = k.serve(ctx, n, k.deadline(ctx, want, lease))
	}
	if err := k.store(want); err != nil {
		g.a.log.Error("remember the gateway's epoch", "network", n.Name, "err", err)
		obeyed = false
	}
	unfit := k.fitness(n)

	g.mu.Lock()
	was := k.done
	k.done.Serving, k.done.Rules, k.done.Lost = k.serving, k.rules, k.lost
	if obeyed {
		k.done.Epoch = n.Role.Epoch
	}
	news := k.done != was || k.unfit != unfit
	k.unfit = unfit
	g.mu.Unlock()
	if news {
		g.a.wake()
	}
	return false
}

// deadline is until when the node may answer.
func (k *keeper) deadline(ctx context.Context, want storedRole, lease time.Duration) time.Duration {
	if len(want.Network.Role.Witnesses) > 0 {
		return max(lease, k.witnessed(ctx, want.Network, lease))
	}
	if want.Boot == k.g.a.boot { // while the host was down an admin may have replaced it
		return endless
	}
	return 0
}

// serve has the host answer until a time. It tells whether the host cannot answer for longer.
func (k *keeper) serve(ctx context.Context, n cluster.NodeNetwork, until time.Duration) (obeyed bool) {
	g, now := k.g, k.g.a.cfg.Clock()
	if !k.serving && until <= now { // what an earlier life has left runs out by itself
		return k.resigned
	}
	if k.serving && until != k.until {
		if err := g.host.RenewGateway(n.ID, until); err != nil {
			g.a.log.Error("move the gateway's deadline", "network", n.Name, "err", err)
			return false
		}
		if k.until <= now && until > now {
			k.repairAt, k.pause = now, firstRepair
		}
		k.until = until
	}
	if now < k.repairAt && (k.rules == n.Rules() && reflect.DeepEqual(k.zone, n.Zone) || k.failures > 0) {
		return k.serving
	}
	var connections [][]byte
	var unfetched error
	if !k.serving {
		k.pause = firstRepair
		connections, unfetched = g.fetchConnections(ctx, n)
	}
	k.resigned = false
	lost, err := g.host.ServeGateway(n, until, connections)
	if now = g.a.cfg.Clock(); err != nil {
		g.a.log.Error("set the gateway up", "network", n.Name, "err", err)
		if k.failures++; !k.serving || k.failures >= 3 {
			k.failed, k.failedAt = err, now
		}
		k.repairAt = now + keeperTick
		return k.serving
	}
	if !k.serving {
		k.lost = brief(errors.Join(unfetched, lost))
		g.a.log.Info("this node is the gateway", "network", n.Name, "epoch", n.Role.Epoch, "connections", len(connections), "lost", k.lost)
	}
	k.serving, k.rules, k.zone, k.until, k.failures, k.failed = true, n.Rules(), n.Zone, until, 0, nil
	k.repairAt, k.pause = now+k.pause, min(2*k.pause, networkPeriod)
	return true
}

func (k *keeper) resign(n cluster.NodeNetwork) error {
	if !k.resigned {
		connections, err := k.g.host.ResignGateway(n.NetworkDef)
		if connections != nil {
			k.g.a.log.Info("this node is no longer the gateway", "network", n.Name, "epoch", n.Role.Epoch, "connections", len(connections))
			now := k.g.a.cfg.Clock()
			k.g.mu.Lock()
			k.saved, k.savedAt = connections, now
			k.g.mu.Unlock()
		}
		if k.serving = false; err != nil {
			return err
		}
	}
	k.resigned, k.since, k.rules, k.lost, k.repairAt, k.failures, k.vouched = true, 0, "", "", 0, 0, witnessWord{}
	return nil
}

func (k *keeper) store(want storedRole) error {
	if reflect.DeepEqual(want, k.stored) {
		return nil
	}
	raw, err := json.Marshal(want)
	if err == nil {
		err = durable.MkdirAll(k.g.dir, 0o700)
	}
	if err == nil && k.stored.Network.ID == 0 {
		err = durable.SyncDir(k.g.dir + "/..")
	}
	if err == nil {
		err = durable.WriteFile(k.g.file(want.Network.ID), raw, 0o600)
	}
	if err == nil {
		k.stored = want
	}
	return err
}

// forget ends the keeper, unless the network has come back meanwhile.
func (k *keeper) forget(id uint64) (ended bool) {
	if err := os.Remove(k.g.file(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	k.stored = storedRole{}
	now := k.g.a.cfg.Clock()
	k.g.mu.Lock()
	defer k.g.mu.Unlock()
	k.done, k.unfit = cluster.GatewayReport{}, ""
	if !k.gone || slices.ContainsFunc(k.promiseEnds(), func(end time.Duration) bool { return end > now }) {
		return false
	}
	delete(k.g.keepers, id)
	return true
}

// fitness says why the node cannot be the gateway.
func (k *keeper) fitness(n cluster.NodeNetwork) string {
	now := k.g.a.cfg.Clock()
	if key := fmt.Sprint(n.NATAddresses); key != k.checked || now >= k.checkAt {
		k.checked, k.checkAt, k.checkErr = key, now+networkPeriod, k.g.host.CheckGateway(n.NetworkDef)
	}
	if k.checkErr == nil && now-k.failedAt < unfitFor {
		return brief(k.failed)
	}
	return brief(k.checkErr)
}

// brief is an error as one short line; empty for nil.
func brief(err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%.200s", strings.ReplaceAll(err.Error(), "\n", "; "))
}

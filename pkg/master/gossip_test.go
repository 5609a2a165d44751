package master

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/member"
	"github.com/vzcluster/vzcluster/pkg/member/membertest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// gossipAddr is where a member of a test is: masters .1 to .9, nodes from .11.
func gossipAddr(host int) string { return fmt.Sprintf("10.9.0.%d:7702", host) }

// withGossip has the masters of a world take part.
func withGossip(net *membertest.Network) func(i int, c *Config) {
	return func(i int, c *Config) {
		addr := gossipAddr(i + 1)
		c.Gossip = &member.Config{Listen: addr, Transport: net.Host(addr), Log: slog.New(slog.DiscardHandler)}
	}
}

// gossips has a node's agent take part, as the real one does: keys and seeds come with the directives.
func (w *world) gossips(net *membertest.Network, a *agent, host int) (l *member.List, stop func()) {
	w.t.Helper()
	addr := gossipAddr(host)
	l, err := member.New(member.Config{Kind: identity.Node, Name: a.name, Listen: addr, API: a.info.Address, Transport: net.Host(addr), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		w.t.Fatal(err)
	}
	a.do(func() { a.gossip = l; a.hear() })
	ctx, cancel := context.WithCancel(w.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := l.Run(ctx); err != nil {
			w.t.Error(err)
		}
	}()
	return l, func() { cancel(); <-done; time.Sleep(time.Minute) }
}

func (w *world) gossipState(c vzpb.ClusterClient, node string) cluster.GossipState {
	w.t.Helper()
	r, err := c.ListNodes(w.ctx, &vzpb.ListNodesRequest{Name: node})
	if err != nil {
		w.t.Fatal(err)
	}
	return decodeJSON[cluster.Gossip](w.t, r.Nodes[0].GossipJson).State
}

func (w *world) keys(c vzpb.ClusterClient) cluster.GossipKeys {
	w.t.Helper()
	r, err := c.GossipKeys(w.ctx, &vzpb.GossipKeysRequest{})
	if err != nil {
		w.t.Fatal(err)
	}
	return decodeJSON[cluster.GossipKeys](w.t, r.Json)
}

// Masters and nodes find each other, and each step of a rotation waits until everybody has confirmed the one before.
func TestGossipKeyRotation(t *testing.T) {
	net := membertest.New()
	inWorldOf(t, 3, []string{"n1", "n2"}, withGossip(net), func(w *world) {
		_, stop1 := w.gossips(net, w.agents["n1"], 11)
		defer stop1()
		l2, stop2 := w.gossips(net, w.agents["n2"], 12)
		defer stop2()
		c, done := w.client(0)
		defer done()
		w.settle(20 * time.Second)
		if n := len(l2.Members()); n != 5 {
			t.Fatalf("n2 knows %d members: %+v", n, l2.Members())
		}
		change := func(action, id string) error {
			_, err := c.ChangeGossipKey(w.ctx, &vzpb.ChangeGossipKeyRequest{OpKey: w.opKey(), Action: action, Id: id})
			return err
		}
		wantCode(t, "remove the only key", change("remove", "k1"), codes.FailedPrecondition)
		wantCode(t, "use a key that is not there", change("use", "k7"), codes.NotFound)
		w.stop("n2")
		w.settle(10 * time.Second)
		for _, step := range [][2]string{{"add", ""}, {"use", "k2"}, {"remove", "k1"}} {
			if err := change(step[0], step[1]); err != nil {
				t.Fatalf("%v: %v", step, err)
			}
			if step[0] == "add" {
				// One member is silent, for however long: the rotation waits for it.
				w.settle(time.Hour)
				wantCode(t, "use a key that a member does not have", change("use", "k2"), codes.FailedPrecondition)
				w.start(w.agents["n2"])
			}
			w.settle(5 * time.Second)
			if late := w.keys(c).Unconfirmed(); len(late) > 0 {
				t.Fatalf("after %v: not confirmed by %v", step, late)
			}
		}
		if k := w.keys(c); len(k.Keys) != 1 || k.Keys[0].ID != "k2" || !k.Keys[0].InUse || k.Gen != 4 {
			t.Errorf("in the end: %+v", k)
		}
		w.settle(time.Minute)
		for _, n := range []string{"n1", "n2"} {
			if got := w.gossipState(c, n); got != cluster.GossipAlive {
				t.Errorf("%s: %s", n, got)
			}
		}
	})
}

// Somebody has the key. He declares a live node dead, in a way that it can't refute, claims to be another one, and names masters that
// are none. The leader asks the node; no container moves, and not one record is written.
func TestForgedGossip(t *testing.T) {
	net := membertest.New()
	inWorldOf(t, 3, []string{"n1", "n2"}, withGossip(net), func(w *world) {
		for i, name := range []string{"n1", "n2"} {
			_, stop := w.gossips(net, w.agents[name], 11+i)
			defer stop()
		}
		c, done := w.client(0)
		defer done()
		w.template("t")
		ctid := w.running(c, "web", "n1")
		w.settle(30 * time.Second)
		before := w.container(ctid)
		rev := w.state().Rev()

		stolen, _, err := w.leader().peers.OpenKeyring(w.state())
		if err != nil {
			t.Fatal(err)
		}
		if sealed, _ := w.state().Keyrings().Get(cluster.KeyringID); bytes.Contains(sealed.Keys[0].Secret, stolen.Keyring.Keys[0].Secret) {
			t.Error("the records have the key in clear")
		}
		var stops []func()
		for i, m := range []struct {
			kind identity.Kind
			name string
		}{{identity.Node, "n1"}, {identity.Master, "m1"}, {identity.Master, "m9"}, {identity.Node, "n9"}} {
			addr := gossipAddr(101 + i)
			l, err := member.New(member.Config{Kind: m.kind, Name: m.name, Listen: addr, API: "evil:1", Transport: net.Host(addr), Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			if err := l.Use(cluster.GossipSetup{Cluster: stolen.Cluster, Keyring: stolen.Keyring, Seeds: []string{"m2.master/" + gossipAddr(2), "n2.node/" + gossipAddr(12)}}); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(w.ctx)
			ended := make(chan error, 1)
			go func() { ended <- l.Run(ctx) }()
			stops = append(stops, func() { cancel(); <-ended })
		}
		defer func() {
			for _, stop := range stops {
				stop()
			}
			time.Sleep(time.Minute)
		}()
		believed := false
		for range 300 {
			for _, to := range []int{1, 2, 3, 11, 12} {
				for _, victim := range []string{"n1.node", "n2.node", "m1.master", "m2.master"} {
					packet, err := membertest.Forge(stolen.Keyring.Keys[0].Secret, stolen.Cluster, victim, "n2.node", 1<<32-1)
					if err != nil {
						t.Fatal(err)
					}
					if err := net.Send(gossipAddr(101), gossipAddr(to), packet); err != nil {
						t.Fatal(err)
					}
				}
			}
			if g, _ := w.leader().peers.Gossip.Find(identity.Node, "n1"); g.State == cluster.GossipSuspect {
				believed = true
			}
			w.settle(time.Second)
		}

		if !believed {
			t.Error("the forgery had no effect on gossip: this test shows nothing")
		}
		if w.agents["n1"].looks == 0 {
			t.Error("the leader did not look")
		}
		if now := w.state().Rev(); now != rev {
			t.Errorf("records were written: revision %d, then %d", rev, now)
		}
		if after := w.container(ctid); after.Node != "n1" || after.Epoch != before.Epoch || after.State != cluster.ContainerRunning {
			t.Errorf("the container was %+v and is %+v", before, after)
		}
		// The cluster goes on to work, whatever is said of masters.
		if other := w.running(c, "db", "n1"); other == "" {
			t.Error("no other container")
		}
	})
}

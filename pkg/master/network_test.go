package master

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// An agent of an older release reports no networks, and would ignore these parameters.
func TestOldAgentGetsNoNewNetworkParameters(t *testing.T) {
	inWorld(t, 1, []string{"new", "old"}, func(w *world) {
		t := w.t
		w.template("t")
		c, done := w.client(0)
		defer done()
		if _, err := c.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: "lan", Json: []byte(`{"driver":"routed"}`)}); err != nil {
			t.Fatal(err)
		}
		a := w.agents["new"]
		a.do(func() { a.info.Net.Networks = []string{cluster.DefaultNetwork, "lan"} })
		onOld := w.running(c, "plain", "old")
		for field, n := range map[string]cluster.Network{
			cluster.FieldNetwork: {Name: "lan"}, cluster.FieldRate: {Rate: 1e6}, cluster.FieldSearch: {Search: []string{"example.com"}},
			cluster.FieldInterfaces: {Interfaces: []cluster.Interface{{Name: "eth1"}}},
		} {
			body, name := spec(func(s *cluster.Spec) { s.Net = n }), field[len("net."):]
			_, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: onOld, SpecJson: body, Fields: []string{field}})
			wantCode(t, "set "+field, err, codes.FailedPrecondition)
			_, err = c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: name, On: "old", SpecJson: body})
			wantCode(t, "create with "+field, err, codes.FailedPrecondition)
			r, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: name, SpecJson: body})
			if err != nil {
				t.Fatal(err)
			}
			if node := decodeJSON[cluster.Container](t, r.Json).Node; node != "new" {
				t.Errorf("%s: placed on %s", field, node)
			}
		}
	})
}

func TestPoolGivesTheLowestFreeAddress(t *testing.T) {
	inWorld(t, 1, []string{"n1"}, func(w *world) {
		t := w.t
		w.template("t")
		c, done := w.client(0)
		defer done()
		def := []byte(`{"driver":"bridged","subnets":[{"prefix":"10.0.0.0/29","gateway":"10.0.0.2"}]}`)
		if _, err := c.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: "lan", Json: def}); err != nil {
			t.Fatal(err)
		}
		a := w.agents["n1"]
		a.do(func() { a.info.Address, a.info.Net.Networks = "10.0.0.3:7710", []string{"lan"} })
		w.settle(2 * time.Second)
		body := spec(func(s *cluster.Spec) {
			s.Net = cluster.Network{Name: "lan", Addresses: []string{"auto", "10.0.0.4", "auto4"}}
		})
		r, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "a", SpecJson: body})
		has := func(want ...string) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			if got := decodeJSON[cluster.Container](t, r.Json).Spec.Net.Addresses; !slices.Equal(got, want) {
				t.Errorf("it has %v, want %v", got, want)
			}
		}
		has("10.0.0.1/29", "10.0.0.4/29", "10.0.0.5/29")
		w.settle(2 * time.Second)
		edit := func(add, remove []string) {
			r, err = c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "a", SpecJson: spec(),
				Edits: []*vzpb.ListEdit{{Field: cluster.FieldAddresses, Add: add, Remove: remove}}})
		}
		edit([]string{"auto", "auto"}, nil)
		wantCode(t, "two addresses of a pool with one", err, codes.FailedPrecondition)
		edit(nil, []string{"10.0.0.1"})
		edit([]string{"auto", "auto"}, nil)
		has("10.0.0.4/29", "10.0.0.5/29", "10.0.0.1/29", "10.0.0.6/29")
	})
}

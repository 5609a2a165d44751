package main

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestVerify(t *testing.T) {
	problem := cluster.Finding{Code: "orphan", Severity: cluster.Problem, Object: "container 200", Text: "a copy", Do: "nothing"}
	passing := cluster.Finding{Code: "stale-copy", Severity: cluster.Problem, Object: "container 101", Text: "older", Do: "nothing", Passing: true}
	note := cluster.Finding{Code: "one-master", Severity: cluster.Note, Object: "cluster", Text: "one", Do: "two more"}
	another := passing
	another.Code, another.Object = "replica-failing", "container 101 (web)"
	harmless, elsewhere := another, another
	harmless.Severity, elsewhere.Object = cluster.Note, "container 102"
	for _, tc := range []struct {
		name  string
		first []cluster.Finding
		later []cluster.Finding
		code  int
		out   string // a word of stdout
		not   string
	}{
		{"clean", nil, nil, 0, "no problems found", "orphan"},
		{"a note", []cluster.Finding{note}, nil, 0, "one-master", "orphan"},
		{"a problem", []cluster.Finding{problem, note}, nil, 9, "-> nothing", "no problems"},
		{"it has passed", []cluster.Finding{passing}, []cluster.Finding{}, 0, "no problems found", "stale-copy"},
		{"it has not passed", []cluster.Finding{passing}, []cluster.Finding{passing}, 9, "stale-copy", "no problems"},
		{"it has become another", []cluster.Finding{passing}, []cluster.Finding{another}, 9, "replica-failing", "stale-copy"},
		{"another has joined it", []cluster.Finding{passing}, []cluster.Finding{passing, another}, 9, "stale-copy", "replica-failing"},
		{"it has become a note", []cluster.Finding{passing}, []cluster.Finding{harmless}, 0, "no problems found", "stale-copy"},
		{"a note has become a problem", []cluster.Finding{harmless}, []cluster.Finding{another}, 9, "problem replica-failing", "no problems"},
		{"a problem has become a note", []cluster.Finding{another}, []cluster.Finding{harmless}, 0, "note replica-failing", "problem replica-failing"},
		{"another object has one", []cluster.Finding{passing}, []cluster.Finding{elsewhere}, 0, "no problems found", "replica-failing"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := newFake(t)
			next := [][]cluster.Finding{tc.first, tc.later}
			f.answer["Verify"] = func(proto.Message) (proto.Message, error) {
				now := next[0]
				next = next[1:]
				return &vzpb.VerifyResponse{Json: mustJSON(now)}, nil
			}
			r := f.run(t, "verify", "--settle", "1ms")
			if r.code != tc.code || !strings.Contains(r.out, tc.out) || strings.Contains(r.out, tc.not) {
				t.Errorf("exit %d, stdout %q, stderr %q", r.code, r.out, r.err)
			}
			if tc.code != 0 {
				r.fails(t, 9, "FINDINGS", "1 problem")
			}
		})
	}
}

// Without a leader one master's own view is shown, and that there is no leader is the first finding.
func TestVerifyWithoutLeader(t *testing.T) {
	f := newFake(t, grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if len(metadata.ValueFromIncomingContext(ctx, rpc.StaleKey)) == 0 {
			return nil, status.Error(codes.Unavailable, "no leader")
		}
		return next(ctx, req)
	})).says("Verify", &vzpb.VerifyResponse{Json: []byte("[]")}, nil)
	r := f.run(t, "-j", "--timeout", "2s", "verify")
	var got []cluster.Finding
	r.into(t, &got)
	if r.code != 9 || len(got) != 1 || got[0].Code != "no-leader" {
		t.Errorf("exit %d, %+v", r.code, got)
	}
}

// ring is a fake master's keys: it refuses a step as long as the one before is not confirmed.
func ring(t *testing.T, f *fake, keys ...string) *cluster.GossipKeys {
	k := &cluster.GossipKeys{Gen: 1, Members: []cluster.KeyringMember{{Kind: "node", Name: "n1", Confirmed: true, Reachable: true}}}
	made := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, id := range keys {
		made = made.Add(time.Hour)
		k.Keys = append(k.Keys, cluster.GossipKeyInfo{ID: id, Created: made})
	}
	f.answer["GossipKeys"] = func(proto.Message) (proto.Message, error) {
		b := mustJSON(k)
		k.Members[0].Confirmed = true // the next time
		return &vzpb.GossipKeysResponse{Json: b}, nil
	}
	f.answer["ChangeGossipKey"] = func(m proto.Message) (proto.Message, error) {
		r := m.(*vzpb.ChangeGossipKeyRequest)
		if !k.Members[0].Confirmed {
			t.Errorf("%s before the step before is confirmed", r.Action)
		}
		k.Members[0].Confirmed = false
		i := slices.IndexFunc(k.Keys, func(i cluster.GossipKeyInfo) bool { return i.ID == r.Id })
		switch r.Action {
		case "add":
			k.Keys = append(k.Keys, cluster.GossipKeyInfo{ID: "new", Created: made.Add(time.Hour)})
		case "use":
			k.Keys[0], k.Keys[i] = k.Keys[i], k.Keys[0]
		case "remove":
			k.Keys = slices.Delete(k.Keys, i, i+1)
		}
		return &vzpb.GossipKeysResponse{Json: mustJSON(k)}, nil
	}
	return k
}

// A rotation ends with the newest key alone, wherever it was left before.
func TestRotateGossipKey(t *testing.T) {
	for _, tc := range []struct {
		name string
		keys []string
		swap bool // the newer one is in use already
		want string
	}{
		{"from the start", []string{"k1"}, false, "new"},
		{"after add", []string{"k1", "k2"}, false, "k2"},
		{"after use", []string{"k1", "k2"}, true, "k2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := newFake(t)
			k := ring(t, f, tc.keys...)
			if tc.swap {
				slices.Reverse(k.Keys)
			}
			f.run(t, "gossip", "key", "rotate").ok(t)
			if len(k.Keys) != 1 || k.Keys[0].ID != tc.want {
				t.Errorf("left: %+v, want %s", k.Keys, tc.want)
			}
		})
	}
}

// Where gossip and lease disagree, the list shows it.
func TestNodeListShowsDisagreement(t *testing.T) {
	f := newFake(t).says("ListNodes", &vzpb.ListNodesResponse{Nodes: []*vzpb.NodeResponse{{
		Json:       mustJSON(cluster.Node{Name: "n1", State: cluster.NodeOnline}),
		LiveJson:   mustJSON(cluster.NodeLive{LeaseLeft: 14 * time.Second}),
		GossipJson: mustJSON(cluster.Gossip{State: cluster.GossipSuspect}),
	}}}, nil)
	if r := f.run(t, "node", "list", "-H", "-o", "name,status,lease,gossip").ok(t); strings.Join(strings.Fields(r.out), " ") != "n1 online 14s suspect!" {
		t.Errorf("%q", r.out)
	}
	if r := f.run(t, "node", "show", "n1").ok(t); !strings.Contains(r.out, "gossip suspects it; the lease counts") {
		t.Errorf("%q", r.out)
	}
}

package main

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func haResp(st cluster.HAStatus) *vzpb.HAStatusResponse {
	return &vzpb.HAStatusResponse{Json: mustJSON(st)}
}

func TestHAStatus(t *testing.T) {
	f := newFake(t).says("GetHA", haResp(cluster.HAStatus{Voters: 3, Takeover: 21200 * time.Millisecond, Containers: []cluster.HAContainer{
		{CTID: "101", Name: "db", Node: "n1", State: "running", Priority: 10, Storage: "nfs", Others: []string{"n2", "n3"}},
		{CTID: "102", Node: "n2", State: "running", Storage: "nfs", Problem: "its node is cordoned"},
	}}), nil)
	out := f.run(t, "ha", "status").ok(t).out
	for _, want := range []string{"armed", "21.2s", "101 (db), running on n1, priority 10, storage nfs, could go to n2 n3", "102, running on n2, priority 0, storage nfs, would stay down: its node is cordoned"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
	if doc := f.run(t, "ha", "status", "-j").ok(t).doc(t); doc["voters"] != 3.0 {
		t.Errorf("the document: %v", doc)
	}
}

// Who disarms fail-over relies on it when the command returns: it waits for the nodes.
func TestHADisarmWaits(t *testing.T) {
	waiting := cluster.HAStatus{HASettings: cluster.HASettings{Disarmed: true}, Waiting: []string{"n2"}}
	f := newFake(t).says("SetHA", haResp(waiting), nil)
	asked := 0
	f.answer["GetHA"] = func(proto.Message) (proto.Message, error) {
		if asked++; asked == 2 {
			waiting.Waiting = nil
		}
		return haResp(waiting), nil
	}
	f.run(t, "ha", "disarm", "-m", "new switch").ok(t)
	if req, n := last[*vzpb.SetHARequest](f); n != 1 || !req.Disarm || req.Reason != "new switch" || asked != 2 {
		t.Errorf("%d orders, the last %v; asked %d times", n, req, asked)
	}
	waiting.Waiting = []string{"n2"}
	f.run(t, "--timeout", "2s", "ha", "arm").fails(t, 8, "PARTIAL", "not yet applied by n2")
}

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestNodesShowTheirLiveGroups(t *testing.T) {
	node := func(name string, e cluster.Exchange) *vzpb.NodeResponse {
		return &vzpb.NodeResponse{Json: mustJSON(cluster.Node{Name: name}), ExchangeJson: mustJSON(e)}
	}
	nodes := []*vzpb.NodeResponse{
		node("n1", cluster.Exchange{Group: 1, To: []int{2, 3}, MoreTo: 4, Obstacles: []cluster.Obstacle{{Group: 2, From: "lorem"}}}),
		node("n2", cluster.Exchange{Group: 2}),
		node("n3", cluster.Exchange{Reason: "ipsum"}),
	}
	output := func(nodes []*vzpb.NodeResponse, args ...string) string {
		return newFake(t).says("ListNodes", &vzpb.ListNodesResponse{Nodes: nodes}, nil).run(t, args...).ok(t).out
	}
	if out := output(nodes, "node", "list"); !regexp.MustCompile(`LIVE\nn1 .* 1->2,3,\+4\nn2 .* 2\nn3 .* no\n`).MatchString(out) {
		t.Error(out)
	}
	if out := output(nodes[:1], "node", "show", "n1"); !strings.Contains(out, "within group 1, and to group 2,3") || !strings.Contains(out, "from group 2: lorem") || strings.Contains(out, "to group 2:") {
		t.Error(out)
	}
	if out := output(nodes[2:], "node", "show", "n3"); !strings.Contains(out, "no: ipsum") {
		t.Error(out)
	}
}

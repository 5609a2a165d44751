package api

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func hostOf(name, kernel string, words map[string]uint32) cluster.Node {
	return cluster.Node{Name: name, Info: cluster.NodeInfo{Features: cluster.Features{Kernel: kernel, CRIU: "4.2", CRIUVersion: 40200, Transfer: []int32{2}, CPUID: words}}}
}

func TestLiveGroups(t *testing.T) {
	plain, better := map[string]uint32{"7.0.ebx": 0, "7.0.edx": 0}, map[string]uint32{"7.0.ebx": 1 << 8}
	nodes := []cluster.Node{
		hostOf("plain", "6.12.1", plain),
		hostOf("patched", "6.12.9", map[string]uint32{"7.0.ebx": 0, "7.0.edx": 1 << 10}),
		hostOf("better", "6.12.1", better),
		hostOf("old agent", "6.12.1", nil), // its flags are those of both
		hostOf("newer kernel", "6.16.0", plain),
		{Name: "never seen"},
	}
	want := map[string]cluster.Exchange{
		"plain": {Group: 1, To: []int{2, 3, 4}}, "patched": {Group: 1, To: []int{2, 3, 4}}, "better": {Group: 2, To: []int{3}},
		"old agent": {Group: 3, To: []int{1, 2, 4}}, "newer kernel": {Group: 4}, "never seen": {Reason: "node never seen has no usable CRIU"},
	}
	groups := groupNodes(slices.Values(nodes))
	for _, n := range nodes {
		if got := groups.exchange(n, false); !reflect.DeepEqual(got, want[n.Name]) {
			t.Errorf("%s: got %+v, want %+v", n.Name, got, want[n.Name])
		}
	}
	const lacks = " lacks what that of better has: bmi2"
	obstacles := []cluster.Obstacle{{Group: 1, To: "the CPU of plain" + lacks},
		{Group: 4, To: "the CPU of newer kernel" + lacks, From: "kernel 6.12.1 on better is older than 6.16.0 on newer kernel"}}
	if got := groups.exchange(nodes[2], true).Obstacles; !slices.Equal(got, obstacles) {
		t.Errorf("got %+v, want %+v", got, obstacles)
	}
}

func TestAnswerForOneNodeIsBounded(t *testing.T) {
	var nodes []cluster.Node
	for i := range 100 {
		nodes = append(nodes, hostOf(fmt.Sprint("n", i), fmt.Sprint("6.", i), nil))
	}
	if e := groupNodes(slices.Values(nodes)).exchange(nodes[0], false); len(e.To) != cluster.MaxExchangeTargets || len(e.To)+e.MoreTo != 99 {
		t.Errorf("%+v", e)
	}
}

package placement

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

type noReports struct{}

func (noReports) Of(string) session.Snapshot                    { return session.Snapshot{} }
func (noReports) Snapshot() (session.Snapshot, <-chan struct{}) { return session.Snapshot{}, nil }

func TestNodeTakesNoMoreRecordsThanItsOrdersHold(t *testing.T) {
	for format, limit := range map[int]string{cluster.Format6: "parameters of the containers that are placed on a node", cluster.Format5: "such parameters, with an agent before format 6"} {
		recordtest.State(t, func(tx *store.Tx) {
			for _, name := range []string{"n1", "n2"} {
				n := cluster.Node{Name: name, State: cluster.NodeOnline}
				n.Info.Features.Format, n.Info.Capacity = format, cluster.Resources{CPUMilli: 1000, MemoryBytes: 1 << 30, DiskBytes: 1 << 30}
				n.Info.Features.Transfer = []int32{1}
				tx.Nodes().Put(n)
			}
		}, func(stored *store.Tx) {
			tx := &Txn{Tx: stored, a: New(nil, noReports{}, 1)}
			tx.a.sync(stored.State())
			bare, _ := json.Marshal(cluster.Spec{Description: "x"})
			sized := func(ctid, node string, bytes int) cluster.Container {
				return cluster.Container{CTID: ctid, Node: node, Spec: cluster.Spec{Description: strings.Repeat("x", bytes-2<<10-len(bare)+1)}}
			}
			const each = 1 << 20
			for i := range limittest.Value(t, limit)/each - 1 {
				tx.Hold(sized(fmt.Sprint(1000+i), "n1", each))
			}
			for _, more := range []int{0, 1} {
				arriving := sized("101", "n2", each+more)
				tx.Hold(arriving)
				for _, r := range []Request{{Container: sized("102", "", each+more), Node: "n1"}, {Container: arriving, Node: "n1", Arrival: Cold}} {
					if _, err := tx.Choose(r); (err != nil) != (more > 0) || err != nil && !strings.Contains(err.Error(), "--user-data") {
						t.Errorf("%s, %d bytes beyond: %v", limit, more, err)
					}
					if r.Node = ""; strings.Contains(fmt.Sprint(tx.Eligible(r)), "n1") != (more == 0) {
						t.Errorf("%s, %d bytes beyond: %v are eligible", limit, more, tx.Eligible(r))
					}
				}
			}
			if tx.Release("1000"); len(tx.Eligible(Request{Container: sized("102", "", each+1)})) != 2 {
				t.Error("a container that has gone still counts")
			}
		})
	}
}

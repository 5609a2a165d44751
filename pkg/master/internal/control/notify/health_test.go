package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestUnhealthyGuestKeepsItsTextOutOfTheTitle(t *testing.T) {
	u := cluster.Unhealthy{Migration: "7", Job: "maintenance/2", From: "n1", To: "n2", Detail: "<!channel>", At: time.Unix(1, 0)}
	st := recordtest.State(t, func(tx *store.Tx) {
		tx.Containers().Put(cluster.Container{CTID: "101", Node: "n2", Unhealthy: u})
		tx.Containers().Put(cluster.Container{CTID: "102", Node: "n2"})
	})
	all := causes(st, session.Snapshot{}, time.Now(), session.Leases{})
	if len(all) != 1 || all[0].Topic != cluster.TopicUnhealthy || strings.Contains(all[0].Title, u.Detail) ||
		!strings.Contains(all[0].Detail, u.Detail) || !strings.Contains(all[0].Detail, "job show maintenance/2") {
		t.Errorf("%+v", all)
	}
}

package maintenance

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Masters is what maintenance needs of the control plane.
type Masters interface {
	List(context.Context, *store.State) []cluster.MasterInfo
	HandOver(ctx context.Context, to string) error
	Embedded() bool // the masters hold the quorum themselves
}

const (
	handoverRetry = 5 * time.Second
	// maxLag is how many log entries a master may be behind and still count as available.
	maxLag = 64
)

func hostedOn(m cluster.Master, nodes []cluster.Node) bool { return record.HostedOn(m, nodes) }

func available(m cluster.MasterInfo) bool {
	return m.State != nil && m.State.Leader != "" && m.Lag <= maxLag
}

// handOver passes the leadership to a master whose host stays in service, and reports whether it has.
func (ctl *Controller) handOver(st *store.State, out []cluster.Node, now time.Time) bool {
	if now.Before(ctl.nextHandover) {
		return false
	}
	ctl.nextHandover = now.Add(handoverRetry)
	ctx, cancel := context.WithTimeout(ctl.Context, 2*handoverRetry)
	defer cancel()
	for _, m := range ctl.Masters.List(ctx, st) {
		if !m.Voter || !available(m) || hostedOn(m.Master, out) {
			continue
		}
		slog.Info("handing over the leadership: this host is in maintenance", "to", m.ID)
		err := ctl.Masters.HandOver(ctx, m.ID)
		if err == nil || ctl.Context.Err() != nil {
			return true
		}
		slog.Warn("leadership handover failed", "to", m.ID, "err", err)
	}
	return false
}

// quorumRisk says why powering off nodes would stop the cluster, or "". Hosts that are out of service count as off.
func (ctl *Controller) quorumRisk(st *store.State, masters []cluster.MasterInfo, nodes ...cluster.Node) string {
	var voters, remaining int
	var lost []string
	out := outOfService(st)
	for _, m := range masters {
		if !m.Voter {
			continue
		}
		voters++
		if hostedOn(m.Master, nodes) {
			lost = append(lost, m.ID)
		} else if available(m) && !hostedOn(m.Master, out) {
			remaining++
		}
	}
	needed := voters/2 + 1
	if !ctl.Masters.Embedded() {
		needed = (voters + 1) / 2 // one would do, but etcd's members often share the masters' hosts
	}
	if len(lost) == 0 || remaining >= needed {
		return ""
	}
	return fmt.Sprintf("without master %s only %d of %d masters are available, and the quorum is %d", strings.Join(lost, ", "), remaining, voters, needed)
}

package auth

import (
	"context"
	"strconv"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// The audit log keeps a fixed amount, so those who may change nothing must not be able to fill it. Each caller has an allowance of
// calls that are recorded one by one.
const (
	allowanceBurst  = 100
	allowancePeriod = time.Minute // for one more call, and between two sums
)

// account names an allowance. A user's tokens share one, so that a leaked token cannot use up that of the certificate.
type account struct {
	caller string
	token  bool
	denied bool // it is for denied calls, not for those that are let in
}

type allowances struct {
	mu      sync.Mutex
	buckets map[account]*rate.Limiter
	omitted map[string]int // by caller: calls that are in no record yet
	timer   *time.Timer    // writes their sums; nil: there are none
}

// take reports whether the allowance covers one more call. If not, the call will be in a sum.
func (g *Guard) take(c Caller, denied bool) bool {
	a, key := g.allowances, account{c.Peer.String(), c.TokenHash() != "", denied}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.buckets[key] == nil {
		a.buckets[key] = rate.NewLimiter(rate.Every(allowancePeriod), allowanceBurst)
	}
	if a.buckets[key].Allow() {
		return true
	}
	if a.omitted[key.caller]++; a.timer == nil {
		a.timer = time.AfterFunc(allowancePeriod, g.Flush)
	}
	return false
}

// Flush records how many calls of each caller have had no record of their own. It runs by itself, and is to be called before the log is closed.
func (g *Guard) Flush() {
	a := g.allowances
	a.mu.Lock()
	omitted := a.omitted
	if a.omitted = map[string]int{}; a.timer != nil {
		a.timer.Stop()
		a.timer = nil
	}
	a.mu.Unlock()
	for caller, n := range omitted {
		g.append(audit.Record{Event: audit.Omitted, Caller: caller, Params: map[string]string{"calls": strconv.Itoa(n)}}, false)
	}
}

// overdrawn reports whether a call that was let in is beyond its caller's allowance. Operators, admins and masters have no limit, nor
// has a node's evacuation of itself.
func (g *Guard) overdrawn(ctx context.Context, r *Rule) bool {
	c, known := CallerOf(ctx)
	return known && c.Kind != identity.Master && !c.Role.Includes(cluster.RoleOperator) && r.self == nil && !g.take(c, false)
}

func tooOften(r *Rule) error {
	return status.Errorf(codes.ResourceExhausted, "%s: this caller has made more than %d such changes in a short time; nothing was changed, try again in a minute", r.Name(), allowanceBurst)
}

package auth

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// outOfTouch is how long users keep their streams on a server that would not hear of a revocation. An election is shorter.
const outOfTouch = 3 * time.Second

// grant is what a user's open stream rests on: the method's rule, and what its handler has required since.
type grant struct {
	g *Guard
	r *Rule

	mu    sync.Mutex
	c     Caller
	least cluster.Role // empty: the rule's is enough
	why   string
	lost  time.Time // since when the server's records may be behind; zero: they are current
}

type grantKey struct{}

// require is [Require] by the user's present record: the message that asks for more may come long after the stream was opened.
func (t *grant) require(least cluster.Role, why string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.judge(least, why); err != nil {
		return err
	}
	if !t.least.Includes(least) {
		t.least, t.why = least, why
	}
	return nil
}

// check tells why the stream must end.
func (t *grant) check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.g.Current == nil || t.g.Current():
		t.lost = time.Time{}
	case t.lost.IsZero():
		t.lost = time.Now()
	case time.Since(t.lost) >= outOfTouch:
		return status.Error(codes.Unavailable, "this master has lost contact with the others, and would not learn of a revoked access; try another one")
	}
	return t.judge(t.least, t.why)
}

// judge needs mu.
func (t *grant) judge(least cluster.Role, why string) error {
	if err := t.g.judge(t.r, &t.c); err != nil || least == "" {
		return err
	}
	return t.c.lacks(least, why)
}

func grantOf(ctx context.Context) (*grant, bool) {
	t, ok := ctx.Value(grantKey{}).(*grant)
	return t, ok
}

package master

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Where others keep the log any number of masters will do, but the last one stays.
func TestRemoveWithoutMembers(t *testing.T) {
	inWorld(t, 3, nil, func(w *world) {
		lead := w.log.Leader()
		c, done := w.client(lead)
		defer done()
		id := func(i int) string { return w.masters[i%3].cfg.ID }
		if _, err := c.RemoveMaster(w.ctx, &vzpb.RemoveMasterRequest{OpKey: "r1", Ids: []string{"x"}}); status.Code(err) != codes.NotFound {
			t.Errorf("an unknown one: %v, want NOT_FOUND", err)
		}
		if _, err := c.RemoveMaster(w.ctx, &vzpb.RemoveMasterRequest{OpKey: "r2", Ids: []string{id(0), id(1), id(2)}}); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("all of them: %v, want FAILED_PRECONDITION", err)
		}
	})
}

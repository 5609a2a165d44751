package api

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestLostMutationIsUnknown(t *testing.T) {
	gone := status.Error(codes.Unavailable, "the connection is gone")
	for _, c := range []struct {
		what     string
		key      string
		answered bool
		err      error
		want     codes.Code
	}{
		{"a change, lost", "k", false, gone, codes.Unknown},
		{"a change, out of time", "k", false, status.Error(codes.DeadlineExceeded, "late"), codes.Unknown},
		{"a change, refused by the leader", "k", true, gone, codes.Unavailable},
		{"a change, forbidden", "k", false, status.Error(codes.FailedPrecondition, "no"), codes.FailedPrecondition},
		{"a question, lost", "", false, gone, codes.Unavailable},
	} {
		if got := status.Code(lostMutation(c.key, c.answered, c.err)); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

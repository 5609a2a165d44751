package auth

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

func TestAllowance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &memory{}
		g, err := New(Guard{Log: log})
		if err != nil {
			t.Fatal(err)
		}
		recorded := func() (n int) {
			for n < 1e4 && g.take(Caller{Peer: identity.Peer{Kind: identity.User, Name: "vera"}}, true) {
				n++
			}
			return n
		}
		limittest.Measured(t, "denied calls of a caller with an audit record each", recorded())
		time.Sleep(time.Minute)
		synctest.Wait()
		if sums := log.take(); len(sums) != 1 || sums[0].Event != audit.Omitted || sums[0].Params["calls"] != "1" {
			t.Errorf("the log has %+v", sums)
		}
		limittest.Measured(t, "further ones in each minute", recorded())
	})
}

package bulk

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/recordtest"
	"github.com/vzcluster/vzcluster/pkg/store"
)

func TestLimitOfAPlan(t *testing.T) {
	limittest.Try(t, "plan of a batch", func(t *testing.T, n int64) (refusal error) {
		b := cluster.Batch{Count: 1}
		b.Items = []cluster.BatchItem{{Name: "x"}}
		small, _ := record.Encode(b)
		b.Items[0].Name += strings.Repeat("x", int(n)-len(small))
		recordtest.State(t, func(tx *store.Tx) { _, refusal = Begin(tx, b, auth.Caller{}, time.Now()) })
		return refusal
	})
}

// Package ha starts containers with high availability on another node when theirs has died.
package ha

import (
	"context"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// Controller has three reconcilers: Failovers, Retries and Mend.
type Controller struct {
	Context  context.Context // of the term
	Term     uint64
	Leases   session.Leases
	Timeouts migrate.Timeouts
	Voters   func(context.Context) (int, error)
	// Move queues a migration of [cluster.JobFailover].
	Move func(tx *placement.Txn, c cluster.Container, to string, p cluster.Priority, now time.Time) error

	refused     sync.Map  // time.Time by CTID: see Spared
	searched    time.Time // in vain, by Failovers
	searchedFor int       // so many containers
}

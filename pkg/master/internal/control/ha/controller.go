// Package ha starts containers with high availability on another node when theirs has died.
package ha

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// Controller has two reconcilers: Failovers and Retries.
type Controller struct {
	Context  context.Context // of the term
	Term     uint64
	Leases   session.Leases
	Timeouts migrate.Timeouts
	Voters   func(context.Context) (int, error)
}

// Package lifecycle writes the observed state of nodes and containers, and finds containers again after a restore of the records.
package lifecycle

import (
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// Controller has three reconcilers: Nodes, Containers and Adoptions.
type Controller struct {
	Term     uint64
	Leases   session.Leases
	Timeouts migrate.Timeouts
}

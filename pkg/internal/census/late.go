package census

import (
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// BlockerLate is the code of [Late]'s blocker, and of the error of a migration that it has ended.
const BlockerLate = "slow-check"

// Late is the blocker of a container that was not checked within limit, although its agent works. It covers whatever the table does not count.
func Late(limit time.Duration) cluster.Blockers {
	return cluster.Blockers{{Code: BlockerLate, Reason: fmt.Sprintf("it could not be checked within %v", limit),
		Remedy: "try again when it or its node has less to do, or migrate with --mode restart"}}
}

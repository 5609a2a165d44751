package session

import (
	"encoding/json"
	"slices"

	"github.com/vzcluster/vzcluster/internal/health"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/plaintext"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
)

// healthStates are those that each side can find.
var healthStates = map[string][]cluster.HealthState{
	RoleSource: {"", cluster.HealthPending, cluster.HealthUnknown},
	RoleTarget: {cluster.HealthPassed, cluster.HealthFailed, cluster.HealthFailedBefore, cluster.HealthUnknown},
}

// decodeHealth reads a side's health check; nil: it has no result yet.
func decodeHealth(role string, raw []byte) *cluster.MoveHealth {
	if len(raw) == 0 {
		return nil
	}
	var h cluster.MoveHealth
	if json.Unmarshal(raw, &h) != nil || !slices.Contains(healthStates[role], h.State) || len(h.FailedUnits) > health.MaxFailedUnits {
		return &cluster.MoveHealth{State: cluster.HealthUnknown, Detail: "the " + role + "'s result cannot be read"}
	}
	h.Detail = plaintext.Line(record.ClipText(h.Detail))
	return &h
}

package main

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The fake, like a master of store format 4, has no methods for rehearsals and would ignore the field for an audit.
func TestOldMastersMoveNothing(t *testing.T) {
	for _, line := range []string{"migrate web --rehearse", "migrate web --audit", "evacuate n1 --rehearse", "evacuate n1 --audit"} {
		f := migrateFake(t).says("Status", &vzpb.StatusResponse{Json: mustJSON(cluster.Status{Format: cluster.Format4})}, nil)
		f.run(t, strings.Fields(line)...).fails(t, 4, "CONFLICT", "upgrade all masters")
		for _, r := range f.requests {
			if _, ok := r.(*vzpb.StatusRequest); !ok {
				t.Errorf("%s: %T was sent", line, r)
			}
		}
	}
}

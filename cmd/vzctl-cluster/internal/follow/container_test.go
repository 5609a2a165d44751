package follow

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
)

func TestOmissionsHideNoOtherWarning(t *testing.T) {
	for _, warning := range []string{"host name", "host name; no ACLs"} {
		var out strings.Builder
		var d lookup.ContainerDoc
		d.Omitted, d.Task.Warning = "no ACLs", warning
		WarnOmitted(&app.Invocation{Err: &out}, d)
		if got := out.String(); strings.Count(got, "host name") != 1 || strings.Count(got, "no ACLs") != 1 {
			t.Errorf("%s: %q", warning, got)
		}
	}
}

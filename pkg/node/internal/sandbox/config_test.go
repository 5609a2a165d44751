package sandbox

import (
	"encoding/json"
	"log/slog"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
)

// The target of a migration must derive what the source has started.
func TestConfigDeterministic(t *testing.T) {
	cfg := hostconfig.Config{DataDir: t.TempDir(), RunDir: t.TempDir(), CgroupParent: "none", Log: slog.Default()}
	store, err := copies.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	h, err := New(cfg, store, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Container{CTID: "101", IDBase: 1 << 20, Spec: cluster.Spec{Hostname: "a.test", Resources: cluster.Resources{CPUMilli: 500, MemoryBytes: 64 << 20}}}
	var again cluster.Container
	if raw, err := json.Marshal(c); err != nil || json.Unmarshal(raw, &again) != nil {
		t.Fatal(err)
	}
	var configs []string
	for _, c := range []cluster.Container{c, again} {
		b, err := h.Box(c, Arrive)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := json.Marshal(b.config())
		if err != nil {
			t.Fatal(err)
		}
		configs = append(configs, string(raw))
	}
	if configs[0] != configs[1] {
		t.Errorf("configurations differ:\n%s\n%s", configs[0], configs[1])
	}
}

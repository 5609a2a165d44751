package master

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestOldAgentGetsNoNewParameter(t *testing.T) {
	inWorld(t, 1, []string{"n1"}, func(w *world) {
		old := newAgent("old")
		old.info.Features.Format = 0
		w.start(old)
		w.settle(3 * time.Second)
		w.template("t")
		c, done := w.client(0)
		defer done()
		tooOld := func(what string, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), "too old for --iolimit") {
				t.Errorf("%s: %v", what, err)
			}
		}
		limited := spec(func(s *cluster.Spec) { s.IOLimit = 1 << 20 })
		_, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "a", On: "old", SpecJson: limited})
		tooOld("create", err)
		set := func(name string) error {
			_, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: name, SpecJson: limited, Fields: []string{cluster.FieldIOLimit}})
			return err
		}
		tooOld("set", set(w.running(c, "b", "old")))
		if err := set(w.running(c, "c", "n1")); err != nil {
			t.Fatal(err)
		}
		_, err = c.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "c"})
		tooOld("migrate", err)
	})
}

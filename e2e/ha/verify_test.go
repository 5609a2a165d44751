package ha

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// verify runs the command and returns what can safely be done about each finding, by its code and object.
func verify(t *testing.T, ctx context.Context) map[string]string {
	t.Helper()
	r, err := c.CLI(ctx, "verify", "-j")
	var all []cluster.Finding
	if err = errors.Join(err, json.Unmarshal([]byte(r.Stdout), &all)); err != nil {
		t.Fatalf("verify: %v in %q", err, r.Stdout)
	}
	out := map[string]string{}
	for _, f := range all {
		out[f.Code+" "+f.Object] = f.Do
	}
	return out
}

// A copy of a container that no record explains is found and left alone.
func TestOrphan(t *testing.T) {
	ctx := harness.Context(t, time.Minute)
	online(t, ctx)
	c.Run(t, ctx, "create", "model", "--ostemplate", "busybox", "--on", "n1", "--ram", "32M", "--diskspace", "64M")
	t.Cleanup(func() { c.Run(t, harness.Context(t, time.Minute), "destroy", "model", "--yes") })
	r, err := c.Container(ctx, "model")
	if err != nil {
		t.Fatal(err)
	}
	const orphan = "4711"
	conf, root := c.Lab.DiskPath("n1", "conf/"+orphan+".json"), c.Lab.DiskPath("n1", "private/"+orphan)
	record := strings.ReplaceAll(readFile(t, c.Lab.DiskPath("n1", "conf/"+r.CTID+".json")), `"`+r.CTID+`"`, `"`+orphan+`"`)
	if err := errors.Join(os.WriteFile(conf, []byte(record), 0o600), os.Mkdir(root, 0o755), os.WriteFile(root+"/precious", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, ctx, "the orphan is found", func() error {
		if do := verify(t, ctx)["orphan container "+orphan]; !strings.Contains(do, "/vz/private/"+orphan) {
			return fmt.Errorf("to do about it: %q", do)
		}
		return nil
	})
	if _, err := os.Stat(root + "/precious"); err != nil {
		t.Errorf("the orphan was touched: %v", err)
	}
	if err := errors.Join(os.RemoveAll(root), os.Remove(conf)); err != nil {
		t.Fatal(err)
	}
	harness.Await(t, ctx, "it is no finding any more", func() error {
		if do, found := verify(t, ctx)["orphan container "+orphan]; found {
			return errors.New(do)
		}
		return nil
	})
}

//go:build failpoints

package faults

import (
	"context"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// TestMemoryIsCompletedAfterAll moves a Redis with 256 MiB. When it runs at the target, and memory of it is still missing there, whoever has to do with
// that dies. The client's connection and the data don't notice.
func TestMemoryIsCompletedAfterAll(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	r, err := c.Redis(ctx, "lazy", "10.77.1.30", "n1", 256, "--diskspace", "300M")
	if err != nil {
		t.Fatal(err)
	}
	destroyAfter(t, "lazy")
	before, err := r.Digest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, to string
		harm     func(host string) error
	}{
		{"the process that fills is killed", "n2", func(host string) error {
			_, err := c.Lab.Exec(ctx, host, "pkill", "-KILL", "-f", "lazy-pages --fill")
			return err
		}},
		{"the agent is killed", "n1", func(host string) error { return restart(host, lab.RoleNode) }},
	} {
		client, err := r.Probe(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Kill()
		dir, err := traps(tt.to)
		if err != nil {
			t.Fatal(err)
		}
		filling, err := dir.Arm(failpoint.HostFill.Before(), "", 1, failpoint.Hold)
		if err != nil {
			t.Fatal(err)
		}
		_, err = c.Must(ctx, "migrate", "lazy", "--to", tt.to, "--standby=false") // twins have all their memory
		if err == nil {
			err = filling.Wait(ctx)
		}
		if err == nil {
			err = tt.harm(tt.to)
		}
		if err := filling.Release(); err != nil {
			t.Error(err)
		}
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		if on, err := c.OneCopy(ctx, "lazy", 30*time.Second); err != nil || on != tt.to {
			t.Fatalf("%s: it runs on %q: %v", tt.name, on, err)
		}
		seen, err := client.Stop()
		if err != nil {
			t.Errorf("%s: the client: %v", tt.name, err)
		}
		t.Logf("%s: client: %s", tt.name, seen)
		if after, err := r.DigestWithoutCounter(ctx); err != nil || after != before {
			t.Errorf("%s: the digest was %s and is %s, %v", tt.name, before, after, err)
		}
	}
}

package real

import (
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/redisprobe"
)

// TestThousandConnections: a thousand clients talk to a container when it moves. None loses its connection, or an answer.
func TestThousandConnections(t *testing.T) {
	ctx := harness.Context(t, 3*time.Minute)
	r := redis(t, ctx, "flows", "10.77.1.60", "n1", 1)
	var clients errgroup.Group
	stop := make(chan struct{})
	for i := range 1000 {
		nc, err := c.Lab.DialFrom(ctx, lab.ClientHost, r.Addr)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		defer nc.Close()
		conn := redisprobe.NewConn(nc)
		clients.Go(func() error {
			for n := int64(1); ; n++ {
				if err := nc.SetDeadline(time.Now().Add(time.Minute)); err != nil {
					return err
				}
				if got, err := conn.Do("INCR", fmt.Sprint("flow", i)); err != nil || got != n {
					return fmt.Errorf("connection %d: answer %d is %v: %w", i, n, got, err)
				}
				select {
				case <-stop:
					return nil
				case <-time.After(500 * time.Millisecond):
				}
			}
		})
	}
	out := c.Run(t, ctx, "migrate", "flows", "--to", "n2")
	time.Sleep(time.Second) // each asks once more
	close(stop)
	if err := clients.Wait(); err != nil {
		t.Error(err)
	}
	t.Log(out)
	oneCopy(t, ctx, "flows", 10*time.Second)
}

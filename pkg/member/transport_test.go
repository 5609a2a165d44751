package member

import (
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/slots/slotstest"
)

func TestStreamsOfOneSourceAreLimited(t *testing.T) {
	l, err := New(Config{Kind: identity.Node, Name: "n1", Listen: "127.0.0.1:0", API: "127.0.0.1:7710", Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	tr, err := l.open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tr.Shutdown()
	go func() {
		for {
			select {
			case c := <-tr.StreamCh():
				defer c.Close()
			case <-t.Context().Done():
				return
			}
		}
	}()
	slotstest.Crowd(t, fmt.Sprint("127.0.0.1:", tr.(transport).GetAutoBindPort()), 300, int(limittest.Value(t, "unknown connections from one address")))
}

func TestSilentStreamEnds(t *testing.T) {
	inRig(t, func(r *rig) {
		r.start(identity.Node, "n1", setup(1, key(1)))
		synctest.Wait()
		stranger, err := r.net.Host("10.9.0.1:7700")()
		if err != nil {
			r.t.Fatal(err)
		}
		c, err := stranger.DialTimeout("10.0.0.2:7700", time.Second)
		if err != nil {
			r.t.Fatal(err)
		}
		begun := time.Now()
		_, _ = io.Copy(io.Discard, c)
		limittest.Measured(r.t, "time of a gossip connection", time.Since(begun))
	})
}

package member

import (
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/slots"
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
	slotstest.Crowd(t, fmt.Sprint("127.0.0.1:", tr.(transport).GetAutoBindPort()), 300, slots.Strangers.PerSource)
}

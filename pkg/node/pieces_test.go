package node

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/internal/pieces"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestLargeReportGoesInPieces(t *testing.T) {
	want, got := &vzpb.Report{Node: "n1", InventoryJson: make([]byte, rpc.MaxReceive)}, &vzpb.Report{}
	in := pieces.Receiver{Max: pieces.MaxReport}
	err := new(link).send(func(r *vzpb.Report) error {
		if proto.Size(r) > rpc.MaxReceive || r.Node != "n1" { // the masters check each message by that name
			t.Fatalf("a message of %d bytes from %q", proto.Size(r), r.Node)
		}
		_, err := in.Add(r.Pieces, got)
		return err
	}, want)
	if err != nil || !proto.Equal(got, want) {
		t.Errorf("%d bytes of %d have arrived: %v", proto.Size(got), proto.Size(want), err)
	}
}

package node_test

import (
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestSizeOfATemplate(t *testing.T) {
	limittest.Try(t, "size of a template", func(t *testing.T, n int64) (refusal error) {
		inWorld(t, func(w *world) {
			c, _ := client(t, w, nodetest.New("n1", t.TempDir()))
			s, err := c.PutTemplate(w.ctx)
			if err != nil {
				t.Fatal(err)
			}
			_ = s.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: &vzpb.ImportTemplateRequest_Header{Name: "t", Size: uint64(n)}}})
			if _, err := s.CloseAndRecv(); !strings.Contains(err.Error(), "0 came") { // else it has waited for the data
				refusal = err
			}
		})
		return refusal
	})
}

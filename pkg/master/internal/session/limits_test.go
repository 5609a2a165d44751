package session

import (
	"fmt"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestLimitOfCopies(t *testing.T) {
	limittest.Try(t, "copies that a node reports", func(_ *testing.T, n int64) error {
		r := &vzpb.Report{Node: "n1", BootId: "b", InfoJson: []byte("{}")}
		for i := range n {
			r.Copies = append(r.Copies, &vzpb.CopyReport{Ctid: fmt.Sprint(1000 + i), Epoch: 1, State: "stopped"})
		}
		_, err := decode(r, time.Now())
		return err
	})
}

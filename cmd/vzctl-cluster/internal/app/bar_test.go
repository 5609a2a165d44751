package app

import (
	"testing"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestTransferText(t *testing.T) {
	f := Transfer("", &vzpb.Progress{What: "round 2", DoneBytes: 3 << 20, TotalBytes: 8 << 20, DoneFiles: 4, TotalFiles: 9, RateBps: 1 << 20})
	if f.Right != "3M/8M 4/9 files 1M/s ETA 5s round 2" || f.Done != 0.375 {
		t.Errorf("%+v", f)
	}
}

package app

import (
	"io"
	"regexp"
	"testing"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/ptytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestTransferText(t *testing.T) {
	f := Transfer("", &vzpb.Progress{What: "round 2", DoneBytes: 3 << 20, TotalBytes: 8 << 20, DoneFiles: 4, TotalFiles: 9, RateBps: 1 << 20})
	if f.Right != "3M/8M 4/9 files 1M/s ETA 5s round 2" || f.Done != 0.375 {
		t.Errorf("%+v", f)
	}
}

func TestTransferringOnTerminal(t *testing.T) {
	master, slave := ptytest.Open(t)
	ptytest.Resize(t, master, 24, 80)
	bar := (&Invocation{Err: slave}).NewBar("")
	bar.Transferring(8<<20)(4<<20, 1<<20)
	bar.Close()
	slave.Close()
	screen, _ := io.ReadAll(master) // ends with EIO
	if !regexp.MustCompile(`\[=+>-+\] 4M/8M \S+/s ETA`).Match(screen) {
		t.Errorf("%q", screen)
	}
}

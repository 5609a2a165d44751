package maintenance

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/ptytest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestMonitor(t *testing.T) {
	s := cluster.MaintenanceStatus{Progress: 0.5, ETA: 90 * time.Second,
		Maintenance: cluster.Maintenance{ID: "7", Kind: cluster.Evacuation, Nodes: []string{"n1"}, State: cluster.JobRunning, Moves: []cluster.PlannedMove{
			{CTID: "101", To: "n2", Mode: cluster.ModeAuto, State: cluster.MoveDone, Actual: cluster.MoveCost{Downtime: 42 * time.Millisecond}},
			{CTID: "102", To: "n3", Mode: cluster.ModeAuto, State: cluster.MoveRunning},
		}},
		InFlight: []cluster.MoveProgress{{CTID: "102", From: "n1", To: "n3", Phase: cluster.PhaseCopy, DoneBytes: 3 << 20, TotalBytes: 8 << 20, RateBPS: 1 << 20}}}
	show := func(w io.Writer) {
		bar := (&app.Invocation{Err: w}).NewBar("")
		monitor(bar, s)
		monitor(bar, s)
		bar.Close()
	}

	var plain strings.Builder
	show(&plain)
	if plain.String() != "job maintenance/7 (evacuate n1): running\n[1/2 ETA 1m30s] 101: moved to n2, downtime 42ms\n[1/2 ETA 1m30s] 102: moving to n3 (live)\n" {
		t.Errorf("off a terminal:\n%s", &plain)
	}

	master, slave := ptytest.Open(t)
	ptytest.Resize(t, master, 24, 80)
	show(slave)
	slave.Close()
	screen, _ := io.ReadAll(master) // ends with EIO
	for _, want := range []string{"evacuate n1 [===", "1/2 ETA 1m30s", "102 n1>n3 copy 3M/8M 1M/s"} {
		if !strings.Contains(string(screen), want) {
			t.Errorf("the screen lacks %q: %q", want, screen)
		}
	}
}

package maintenance

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// monitor shows a job: a line for each event and, on a terminal, an overall bar with a line for each move in flight.
func monitor(bar *app.Bar, s cluster.MaintenanceStatus) {
	overall := overallProgress(s)
	bar.Draw(app.Frame{Left: s.Summary(), Right: overall, Done: s.Progress, Below: app.Texts(s.InFlight, inFlight)})
	if state := cmp.Or(s.Reason, app.When(s.Paused, "paused"), "running"); s.State.Open() {
		bar.Tell("", state, fmt.Sprintf("job maintenance/%s (%s): %s", s.ID, s.Summary(), state))
	}
	for _, mv := range s.Moves {
		if event := moveEvent(s.Kind, mv); event != "" && (!bar.Drawn() || mv.State == cluster.MovePending || mv.State == cluster.MoveFailed) {
			bar.Tell(mv.CTID, event, fmt.Sprintf("[%s] %s: %s", overall, app.Title(mv.CTID, mv.Name), event))
		}
	}
}

func inFlight(p cluster.MoveProgress) string {
	line := fmt.Sprintf("%s %s>%s %s", p.CTID, p.From, p.To, p.Phase)
	if p.TotalBytes > 0 {
		line += fmt.Sprintf(" %s/%s %s/s", cli.HumanSize(p.DoneBytes), cli.HumanSize(p.TotalBytes), cli.HumanSize(p.RateBPS))
	}
	return line + " " + p.What
}

func overallProgress(s cluster.MaintenanceStatus) string {
	text := fmt.Sprintf("%d/%d", len(s.Moves)-s.Count(cluster.MovePending, cluster.MoveRunning), len(s.Moves))
	if s.ETA > 0 {
		text += " ETA " + max(s.ETA.Round(time.Second), time.Second).String()
	}
	return text
}

// moveEvent says where a move stands; empty while it only waits for its turn.
func moveEvent(kind cluster.MaintenanceKind, mv cluster.PlannedMove) string {
	switch mv.State {
	case cluster.MovePending:
		switch {
		case mv.Diagnostic.OrLegacy(mv.Reason).Code == cluster.CodeWaiting:
			return mv.Reason
		case mv.RetryAt.IsZero():
			return ""
		case mv.StopGen != 0 && mv.Migration == "":
			return "stopping: " + mv.Reason
		}
		return "will be retried: " + mv.Reason
	case cluster.MoveRehearsed:
		return "would move to " + mv.To
	case cluster.MoveRunning:
		if kind == cluster.Rehearsal {
			return fmt.Sprintf("rehearsing the move to %s (%s)", mv.To, moveMode(mv))
		}
		return fmt.Sprintf("moving to %s (%s)", mv.To, moveMode(mv))
	case cluster.MoveDone:
		if d := moveDowntime(mv, mv.Actual); d != "" {
			return "moved to " + mv.To + ", downtime " + d
		}
		return "moved to " + mv.To
	}
	return strings.TrimSuffix(string(mv.State)+": "+mv.Reason, ": ")
}

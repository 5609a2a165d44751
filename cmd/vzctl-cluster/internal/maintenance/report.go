package maintenance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// printMaintenance prints a plan, or the result of a job.
func printMaintenance(a *app.Invocation, d maintenanceDoc) error {
	planned := d.State == cluster.JobPlanned
	if a.Brief() && !planned && d.Kind != cluster.Rehearsal {
		printExceptions(a, d.Maintenance)
	} else {
		a.PrintGrid(moveGrid(planned, d.Kind == cluster.Rehearsal, d.Moves))
	}
	footer := resultFooter(d)
	if planned {
		footer = planFooter(d)
	} else if d.Kind == cluster.Rehearsal {
		footer = rehearsalFooter(d)
	}
	a.Print("%s\n", strings.Join(append(gatewayLines(d.Maintenance), footer...), "\n"))
	return a.Answer(d)
}

// printExceptions stands for the table of a finished job: the containers that have not simply moved, and the longest downtime.
func printExceptions(a *app.Invocation, job cluster.Maintenance) {
	var longest time.Duration
	for _, mv := range job.Moves {
		if mv.State != cluster.MoveDone || mv.Reason != "" {
			what := string(mv.State)
			if mv.State == cluster.MoveFellBack {
				what += " (" + moveMode(mv) + ")"
			}
			if mv.Committed {
				what += ", now on " + mv.To
			}
			a.Say("container %s: %s", app.Title(mv.CTID, mv.Name), strings.TrimSuffix(what+": "+mv.Reason, ": "))
		}
		if mv.Mode != cluster.ModeCold {
			longest = max(longest, mv.Actual.Downtime)
		}
	}
	if longest > 0 {
		a.Say("longest downtime %v", longest.Round(time.Millisecond))
	}
}

func moveGrid(planned, rehearsal bool, moves []cluster.PlannedMove) *app.Grid {
	estimated := app.When(planned, "EST_")
	g := app.NewGrid(">STAGE", ">CTID", "NAME", "FROM", "TO", "MODE", ">"+estimated+"BYTES", ">"+estimated+"DOWNTIME", "RESULT", "NOTE")
	g.HideIf(!planned || !slices.ContainsFunc(moves, func(mv cluster.PlannedMove) bool { return mv.Stage > 0 }), "STAGE")
	g.HideIf(planned, "RESULT")
	for _, mv := range moves {
		cost, mode, to := mv.Actual, moveMode(mv), app.When(mv.Committed || rehearsal, mv.To)
		if planned {
			cost, mode, to = mv.Estimate, cmp.Or(mode, string(mv.State)), mv.To
		}
		stage, bytes := app.When(mv.To != "", fmt.Sprint(mv.Stage+1)), app.When(cost.Bytes > 0, cli.HumanSize(cost.Bytes))
		g.Add(stage, mv.CTID, mv.Name, mv.From, to, mode, bytes, moveDowntime(mv, cost), mv.State, mv.Reason)
	}
	return g
}

func moveMode(mv cluster.PlannedMove) string {
	if mv.Mode == cluster.ModeAuto {
		return "live" + app.When(mv.OneWay, ", one way")
	}
	return cmp.Or(string(mv.Fallback), mv.Mode)
}

func moveDowntime(mv cluster.PlannedMove, cost cluster.MoveCost) string {
	if cost.Downtime == 0 || mv.Mode == cluster.ModeCold {
		return ""
	}
	return cost.Downtime.Round(time.Millisecond).String()
}

func planFooter(d maintenanceDoc) []string {
	var bytes uint64
	for _, mv := range d.Moves {
		bytes += mv.Estimate.Bytes
	}
	out := []string{fmt.Sprintf("%d of %d containers planned, %s before compression; nothing was moved", d.Count(cluster.MovePending), len(d.Moves), cli.HumanSize(bytes))}
	out = append(out, relaxedFooter(d)...)
	for _, s := range d.Starts {
		out = append(out, "container "+s.CTID+" would be started")
	}
	if d.ID != "" && d.Reason == "" {
		out = append(out, fmt.Sprintf("run this plan with 'vzctl-cluster evacuate --apply %s'", d.ID))
	}
	return out
}

func rehearsalFooter(d maintenanceDoc) []string {
	return []string{fmt.Sprintf("%d would move, %d failed, %d blocked, %d not rehearsed; nothing was moved or cordoned", d.Count(cluster.MoveRehearsed),
		d.Count(cluster.MoveFailed), d.Count(cluster.MoveBlocked), d.Count(cluster.MoveSkipped, cluster.MoveLeft))}
}

// relaxedFooter counts the containers of an evacuation that break a rule, or will.
func relaxedFooter(d maintenanceDoc) []string {
	n := app.Count(d.Moves, func(mv cluster.PlannedMove) bool { return len(mv.Relaxed) > 0 && (mv.Committed || mv.State.Open()) })
	if n == 0 || d.Kind != cluster.Evacuation {
		return nil
	}
	return []string{fmt.Sprintf("%d container(s) break a placement rule until 'restore'", n)}
}

func resultFooter(d maintenanceDoc) (out []string) {
	if len(d.Moves) > 0 && !d.Started.IsZero() {
		out = append(out, fmt.Sprintf("%d moved, %d fell back, %d failed, %d left in %v", d.Count(cluster.MoveDone), d.Count(cluster.MoveFellBack),
			d.Count(cluster.MoveFailed), d.Count(cluster.MoveLeft), d.Changed.Sub(d.Started).Round(100*time.Millisecond)))
	}
	out = append(out, relaxedFooter(d)...)
	for _, s := range d.Starts {
		if s.State == cluster.JobDone {
			out = append(out, "container "+s.CTID+" was started")
		}
	}
	for _, node := range d.Nodes {
		if n := len(d.Retained[node]); n > 0 {
			out = append(out, fmt.Sprintf("node %s retains the files of %d container(s) until 'restore'; 'evacuate %[1]s --unprepare' removes them", node, n))
		}
		if ctids := d.Replicas[node]; len(ctids) > 0 {
			out = append(out, fmt.Sprintf("while node %s is off, the replicas of these containers age: %s", node, strings.Join(ctids, " ")))
		}
		switch state := d.NodeStates[node]; state {
		case cluster.NodeDrained:
			switch d.GatewayCode(node) {
			case cluster.CodeNoFixedGateway:
				out = append(out, "node "+node+" is drained: safe to power off")
			case cluster.CodeFixedGateway:
				out = append(out, "node "+node+" is drained, but it is still the containers' gateway: while it is off, they reach only each other")
			default:
				out = append(out, "node "+node+" is drained; before you power it off, make sure that it is not the containers' gateway")
			}
		case cluster.NodeIncomplete:
			out = append(out, "node "+node+" is NOT drained and stays cordoned: evacuate it again, or restore it")
		default:
			out = append(out, "node "+node+" is "+cmp.Or(string(state), "in service"))
		}
	}
	return out
}

// gatewayLines describes the handovers of a maintenance job, planned or made.
func gatewayLines(job cluster.Maintenance) (lines []string) {
	for _, mv := range job.Gateways {
		line := fmt.Sprintf("gateway of network %s: ", mv.Network)
		switch mv.State {
		case cluster.MovePending, cluster.MoveRunning:
			line += fmt.Sprintf("moves from %s to %s", mv.From, mv.To)
		case cluster.MoveDone:
			line += fmt.Sprintf("moved from %s to %s", mv.From, mv.To)
		default:
			line += string(mv.State)
		}
		if mv.Counted && (mv.State.Open() || mv.State == cluster.MoveDone) {
			line += fmt.Sprintf("; connections: %d kept, %d broken", mv.Kept, mv.Broken)
		} else if mv.Reason != "" {
			line += ": " + mv.Reason
		}
		lines = append(lines, cli.Line(line))
	}
	return lines
}

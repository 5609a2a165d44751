package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

// Result is what one part gave.
type Result struct {
	MiB int `json:"mib"`
	Setting
	Load    string            `json:"load"` // of the machine when it was done
	Ours    Summary           `json:"ours"`
	Classic Summary           `json:"classic"`
	Podman  Summary           `json:"podman"` // no moves: there is none here
	Moves   map[string][]Move `json:"moves"`  // by way, as measured
	// Trouble says, by way, what went wrong: a connection, an increment, data or the container was lost.
	Trouble map[string][]string `json:"trouble,omitempty"`
}

// Report is the whole document of --json.
type Report struct {
	Started  time.Time         `json:"started"`
	Machine  string            `json:"machine"`
	Versions map[string]string `json:"versions"`
	Alone    []Alone           `json:"criu_alone"`
	Results  []Result          `json:"results"`
}

// maxRatio is what the product promises with little memory: a gap of under a third of the classic way's.
const maxRatio = 1.0 / 3

// notes say what must be known to read the table.
var notes = []string{
	"gap: the longest time between two answers to one client that increments a counter every millisecond on one connection.",
	"frozen: ours from freeze to release, by the hosts' clock; classic from the start of runc checkpoint to the end of runc restore.",
	"next gap: the longest that same client saw once the container ran at the target.",
	"readers back: how long after that redis-benchmark got 90 % of what it had got before the move, in a quarter of a second.",
	"readers settled: what it got in the end, by what it had got before.",
	"total: from the command's start to its end. wire: what left the source host's link while the command ran.",
	"For the classic way's good, there are: images on tmpfs, no ssh (so no encryption), all preparations and a first rsync before the checkpoint,",
	"no user namespace (ours has one), and redis as root: CRIU cannot dump another user's process where CAP_SYS_RESOURCE is missing, without",
	"a user namespace. Nothing of it is agreed on by anybody (no quorum, no votes) nor checked by digest; ours is.",
	"It runs the same release of CRIU without our patches, which locks the network with iptables.",
	"podman (container checkpoint --export, the archive over the same link, container restore --import) has the same favours.",
	"All share this machine's processors and memory with the rest of the lab: compare within a table, not between machines.",
}

// write prints one part's table.
func (r Result) write(w io.Writer) error {
	fmt.Fprintf(w, "\nRedis with %s (load afterwards %s)\n", name(r.MiB, r.Setting), r.Load)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	line := func(name, ours, classic, ratio, podman string) {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t", name, ours, classic, ratio)
		if r.Podman.Moves > 0 {
			fmt.Fprintf(t, "%s\t", podman)
		}
		fmt.Fprintln(t)
	}
	line("", oursName, classicName, "ratio", podmanName)
	row := func(name string, of func(Summary) time.Duration) {
		ours, classic := of(r.Ours), of(r.Classic)
		line(name, figure(ours), figure(classic), ratio(float64(ours), float64(classic)), figure(of(r.Podman)))
	}
	row("gap, median", func(s Summary) time.Duration { return s.GapMedian })
	row("gap, worst", func(s Summary) time.Duration { return s.GapWorst })
	row("frozen, median", func(s Summary) time.Duration { return s.Frozen })
	row("frozen, worst", func(s Summary) time.Duration { return s.FrozenWorst })
	if r.Ours.CRIU > 0 {
		row("CRIU's own time, median", func(s Summary) time.Duration { return s.CRIU })
	}
	row("total, median", func(s Summary) time.Duration { return s.Total })
	row("next gap, median", func(s Summary) time.Duration { return s.Stall })
	row("next gap, worst", func(s Summary) time.Duration { return s.StallWorst })
	if r.Ours.Back+r.Classic.Back+r.Podman.Back > 0 {
		row("readers back, median", func(s Summary) time.Duration { return s.Back })
		row("readers back, worst", func(s Summary) time.Duration { return s.BackWorst })
		line("readers settled, median", percent(r.Ours.Settled), percent(r.Classic.Settled), "", percent(r.Podman.Settled))
	}
	line("wire, median", mib(r.Ours.Wire), mib(r.Classic.Wire), ratio(float64(r.Ours.Wire), float64(r.Classic.Wire)), mib(r.Podman.Wire))
	failed := func(s Summary) string { return fmt.Sprintf("%d of %d", s.Failed, s.Moves) }
	line("failed", failed(r.Ours), failed(r.Classic), "", failed(r.Podman))
	if err := t.Flush(); err != nil {
		return err
	}
	if r.Limit > 0 {
		kept, broken := kept(r.Moves[oursName], r.Limit)
		fmt.Fprintf(w, "limit of %v: %d of %d moves kept it, %d were refused or aborted\n", r.Limit, kept, kept+broken, r.Ours.Refused)
	}
	if err := writeStages(w, "vzcluster", r.Ours); err != nil {
		return err
	}
	if err := writeStages(w, "classic", r.Classic); err != nil {
		return err
	}
	if err := writeStages(w, "podman", r.Podman); err != nil {
		return err
	}
	for _, way := range wayNames {
		for _, text := range r.Trouble[way] {
			fmt.Fprintf(w, "%s: %s\n", way, text)
		}
	}
	return nil
}

// writeStages prints where the milliseconds go. Stages of different hosts overlap: they do not add up.
func writeStages(w io.Writer, way string, s Summary) error {
	if len(s.Stages) == 0 {
		return nil
	}
	fmt.Fprintf(w, "where the time goes: %s (medians; stages overlap where both hosts work; the freeze begins at 0)\n", way)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	for _, g := range s.Stages {
		// Only the names are aligned left.
		fmt.Fprintf(t, "    at\t%s\ttook\t%s\t  %s\n", millis(g.At), millis(g.Took), g.Name)
	}
	fmt.Fprintf(t, "\t\ttook\t%s\t  no stage, while frozen\n", millis(s.Unstaged))
	return t.Flush()
}

// writeOverview prints all parts in one table.
func writeOverview(w io.Writer, results []Result) error {
	fmt.Fprintf(w, "\ngap, median (worst)\n")
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(t, "data\tvzcluster\tclassic\tratio\tpodman\t\n")
	gap := func(s Summary) string { return fmt.Sprintf("%s (%s)", figure(s.GapMedian), figure(s.GapWorst)) }
	for _, r := range results {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t\n", name(r.MiB, r.Setting), gap(r.Ours), gap(r.Classic), ratio(float64(r.Ours.GapMedian), float64(r.Classic.GapMedian)), gap(r.Podman))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, r := range results {
		if r.MiB == 0 && r.Setting == idle {
			fmt.Fprintln(w, verdict(r))
			break // the others are the baseline again, without the classic way
		}
	}
	fmt.Fprintf(w, "\n%s\n", strings.Join(notes, "\n"))
	return nil
}

// verdict compares a Redis with little in it with the promise.
func verdict(r Result) string {
	if r.Ours.GapMedian == 0 || r.Classic.GapMedian == 0 {
		return fmt.Sprintf("with %d MiB there is nothing to compare", r.MiB)
	}
	got := float64(r.Ours.GapMedian) / float64(r.Classic.GapMedian)
	word := "kept"
	if got >= maxRatio {
		word = "NOT kept"
	}
	return fmt.Sprintf("with %d MiB the gap is %.2f of the classic way's; promised is under a third: %s", r.MiB, got, word)
}

func millis(d time.Duration) string {
	return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
}

// figure is millis of something that takes time; "-" if it was never measured.
func figure(d time.Duration) string {
	if d <= 0 {
		return "-"
	}
	return millis(d)
}

func mib(n uint64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }

func percent(share float64) string {
	if share <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f %%", 100*share)
}

// ratio is ours by classic; "-" when one of them has no figure.
func ratio(ours, classic float64) string {
	if ours <= 0 || classic <= 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", ours/classic)
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// tally is what was done and seen.
type tally struct {
	mu       sync.Mutex
	counts   map[string]int
	pending  map[string]string // migrations that were open when nobody waited any more -> container
	frozen   []time.Duration   // of those that went well
	longest  time.Duration     // that a client waited on a connection that lived on
	restarts int               // containers that lost their memory
	rests    int
	history  string // what was found out about the records
	model    string // and about the logs
}

func newTally() tally { return tally{counts: map[string]int{}, pending: map[string]string{}} }

func (t *tally) count(what string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[what]++
}

func (t *tally) open(id, ctid string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending[id] = ctid
}

func (t *tally) ended(m cluster.Migration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.Phase != cluster.PhaseDone {
		t.counts["migrations aborted"]++
		return
	}
	t.counts["migrations done"]++
	if m.Stats.Twins > 0 {
		t.counts["  with twins"]++
	}
	t.frozen = append(t.frozen, m.Stats.Frozen)
}

// settle finds out how those ended that nobody has waited for.
func (t *tally) settle(ctx context.Context, api *harness.API) error {
	t.mu.Lock()
	pending := t.pending
	t.pending = map[string]string{}
	t.rests++
	t.mu.Unlock()
	for id, ctid := range pending {
		m, err := api.Migration(ctx, ctid, id)
		if err != nil {
			return err
		}
		t.ended(m)
	}
	return nil
}

// seen judges what a container's client has seen since the last rest.
func (t *tally) seen(p *pet) error {
	now := p.asks.Mark()
	was := p.seen
	p.seen = now
	if err := p.asks.Err(); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Life != was.Life {
		t.restarts++
		return nil
	}
	if now.Connections != was.Connections {
		return errors.New("its connection broke, though its memory has survived")
	}
	t.longest = max(t.longest, now.Longest)
	return nil
}

// line is the state of things in one line.
func (t *tally) line() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return fmt.Sprintf("%d migrations done, %d aborted, %d faults; longest wait on a living connection %v",
		t.counts["migrations done"], t.counts["migrations aborted"], t.faults(), t.longest.Round(time.Millisecond))
}

func (t *tally) faults() (n int) {
	for _, f := range faults {
		n += t.counts[f.name]
	}
	return n
}

func (t *tally) print(out io.Writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	row := func(what string, value any) { fmt.Fprintf(out, "%-44s %v\n", what, value) }
	fmt.Fprintln(out)
	for _, what := range []string{"migrations done", "  with twins", "migrations aborted", "migrations refused", "evacuations done", "evacuations refused or incomplete",
		"planned failovers to a replica", "lost writes found in a kept copy"} {
		row(what, t.counts[what])
	}
	row("faults", t.faults())
	for _, f := range faults {
		row("  "+f.name, t.counts[f.name])
	}
	row("times that everything was looked at", t.rests)
	row("restarts of containers (power, fail-over)", t.restarts)
	if n := len(t.frozen); n > 0 {
		slices.Sort(t.frozen)
		row("frozen, median and worst", fmt.Sprintf("%v, %v", t.frozen[n/2].Round(time.Millisecond), t.frozen[n-1].Round(time.Millisecond)))
	}
	row("longest wait on a connection that lived on", t.longest.Round(time.Millisecond))
	row("records", t.history)
	row("logs", t.model)
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/redisprobe"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/meminfo"
)

const (
	// warmUp is how long the client runs before a move, so that its connection's timers have settled.
	warmUp = 700 * time.Millisecond
	// afterwards is how long it runs after a move: longer than the first retransmissions of a connection that has lost frames.
	afterwards = 1500 * time.Millisecond
	// briefPause replaces both between moves that come back to back. The client still waits for its last answer.
	briefPause = 150 * time.Millisecond
	// readBefore and readAfter are for how much longer readers, if any, are there before and after the move.
	readBefore, readAfter = 2 * time.Second, 4 * time.Second
	// asBefore is the share of what they got before the move that counts as such.
	asBefore = 0.9
	// maxFailures in a row end a way's part of a size.
	maxFailures = 3
)

// bench runs the ways against each other on one lab.
type bench struct {
	c    *harness.Cluster
	ways []way
	part part      // that is being measured
	log  io.Writer // progress, for people
}

var errNoRoom = errors.New("there is too little memory")

// row is one way's moves in a part.
type row struct {
	way      way
	digest   string
	moves    []Move
	failures int // in a row
	trouble  []string
}

// measure measures the ways of a part, move by move in turns, or one way after the other if there is no memory for all their containers. An error
// means that the measurement could not be made; what a way did wrong is in the result.
func (b *bench) measure(ctx context.Context, p part) (Result, error) {
	b.part = p
	mib, all := p.dataMiB(), slices.DeleteFunc(slices.Clone(b.ways), func(w way) bool { return p.runs[w.name()] == 0 })
	_, available, err := meminfo.Read()
	if err != nil {
		return Result{}, err
	}
	free, turns := int(available>>20), [][]way{all}
	switch one := needed(1, mib); {
	case free < one: // the machine would come to a stand
		return Result{}, fmt.Errorf("%w: a move takes %d MiB, %d are free; leave this size out (-sizes)", errNoRoom, one, free)
	case free < needed(len(all), mib):
		fmt.Fprintf(b.log, "%s: one way after the other, for want of memory\n", p)
		turns = slices.Collect(slices.Chunk(all, 1))
	}
	r := Result{MiB: p.mib, Setting: p.Setting, Moves: map[string][]Move{}, Trouble: map[string][]string{}}
	for _, ways := range turns {
		rows, failed := b.inTurns(ctx, ways)
		if rows == nil {
			return Result{}, failed
		}
		err = errors.Join(err, failed)
		for _, t := range rows {
			r.Moves[t.way.name()], r.Trouble[t.way.name()] = t.moves, t.trouble
		}
	}
	r.Load = load()
	r.Ours, r.Classic, r.Podman = summarize(r.Moves[oursName]), summarize(r.Moves[classicName]), summarize(r.Moves[podmanName])
	return r, err
}

// inTurns has each way move its container once, then each again. Without rows nothing could be measured; beside them, an error is of what was left behind.
func (b *bench) inTurns(ctx context.Context, ways []way) (rows []*row, err error) {
	if err := b.capLinks(lab.RateOff); err != nil { // while they are filled
		return nil, err
	}
	most := 0
	for _, w := range ways {
		defer func() { err = errors.Join(err, w.destroy(context.WithoutCancel(ctx))) }()
		t := &row{way: w}
		if err := b.fresh(ctx, t); err != nil {
			return nil, err
		}
		rows, most = append(rows, t), max(most, b.part.runs[w.name()])
	}
	if err := b.capLinks(cmp.Or(b.part.Rate, lab.RateOff)); err != nil {
		return nil, err
	}
	begun := time.Now()
	for i := range most {
		for _, t := range rows {
			if i > 0 && b.part.within > 0 && time.Since(begun) > b.part.within {
				return rows, nil
			}
			if err := b.turn(ctx, t, i+1); err != nil {
				return nil, err
			}
		}
		slices.Reverse(rows) // nobody always goes first
	}
	return rows, nil
}

func (b *bench) capLinks(rate string) error {
	for _, h := range hosts {
		if err := b.c.Lab.Rate(h, rate); err != nil {
			return err
		}
	}
	return nil
}

// turn is one move, and a new container if the move left none.
func (b *bench) turn(ctx context.Context, t *row, number int) error {
	runs := b.part.runs[t.way.name()]
	if number > runs || t.failures == maxFailures {
		return nil
	}
	if !b.part.BackToBack {
		if err := warmMemory(moving(b.part.dataMiB())); err != nil {
			return err
		}
	}
	move := b.move
	if b.part.LowMemory {
		move = b.moveToLowMemory
	}
	m := move(ctx, t.way, t.digest)
	t.moves = append(t.moves, m)
	fmt.Fprintf(b.log, "%s: %s: move %d/%d: %s\n", b.part, t.way.name(), number, runs, outcome(m))
	t.failures++
	if m.good() {
		t.failures = 0
	} else {
		t.trouble = append(t.trouble, fmt.Sprintf("move %d: %s", number, outcome(m)))
	}
	alive, err := t.way.settle(ctx)
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	if err != nil {
		t.trouble = append(t.trouble, fmt.Sprintf("after move %d: %v", number, err))
	}
	if alive || t.failures == maxFailures {
		return nil
	}
	if err := t.way.destroy(ctx); err != nil {
		return fmt.Errorf("%s: destroy what the move left: %w", t.way.name(), err)
	}
	return b.fresh(ctx, t)
}

// outcome is a move in a line.
func outcome(m Move) string {
	if m.good() && m.Refused {
		return "refused"
	}
	if !m.good() {
		return fmt.Sprintf("FAILED: lost increments: %d; %s", m.Lost, m.Err)
	}
	line := fmt.Sprintf("gap %s, frozen %s, total %s", millis(m.Gap), millis(m.Frozen), millis(m.Total))
	if m.Expected > 0 {
		line += ", estimated " + millis(m.Expected)
	}
	if m.Throttled > 0 {
		line += ", throttled to " + percent(m.Throttled)
	}
	if m.NoTwins != "" {
		line += ", no twins: " + m.NoTwins
	}
	return line
}

// fresh makes and fills a container and takes the digest of its data.
func (b *bench) fresh(ctx context.Context, t *row) (err error) {
	mib := b.part.mib
	fmt.Fprintf(b.log, "%s: %s: create and fill\n", b.part, t.way.name())
	if err := t.way.create(ctx, b.part); err != nil {
		return fmt.Errorf("%s: create: %w", t.way.name(), err)
	}
	redis := b.c.RedisAt(t.way.address())
	if err := redis.Fill(ctx, mib); err != nil {
		return fmt.Errorf("%s: %w", t.way.name(), err)
	}
	if more := b.part.Processes; more > 0 {
		if err := t.way.run(ctx, b.part.moreProcesses()); err != nil {
			return fmt.Errorf("%s: start %d processes: %w", t.way.name(), more, err)
		}
	}
	if script := b.part.script(); script != "" {
		if err := t.way.run(ctx, "set -e; "+script); err != nil {
			return fmt.Errorf("%s: fill %s: %w", t.way.name(), b.part.Workload, err)
		}
	}
	t.digest, err = redis.Digest(ctx)
	return err
}

// move moves a container to the other host under a client's eyes. Everything that goes wrong is in the Move.
func (b *bench) move(ctx context.Context, w way, digest string) Move {
	redis, mib := b.c.RedisAt(w.address()), b.part.mib
	client, err := redis.Probe(ctx)
	if err != nil {
		return Move{Err: oneLine(err)}
	}
	defer client.Kill()
	stopWriter := func() error { return nil }
	if pages := int(float64(mib<<20/4096) * b.part.Dirty / 100); pages > 0 {
		w, err := redis.Write(ctx, mib, pages)
		if err != nil {
			return Move{Err: oneLine(err)}
		}
		stopWriter = w.Stop
	}
	pauseBefore, pauseAfter := warmUp, afterwards
	if b.part.BackToBack {
		pauseBefore, pauseAfter = briefPause, briefPause
	}
	_ = wait.Sleep(ctx, pauseBefore)
	var readers *harness.Load
	if b.part.Clients > 0 && mib > 0 {
		if readers, err = redis.Load(ctx, mib, b.part.Clients); err != nil {
			return Move{Err: oneLine(err)}
		}
		_ = wait.Sleep(ctx, readBefore)
	}
	from := w.host()
	before, errBefore := b.sent(ctx, from)
	start := time.Now()
	m, errMove := w.move(ctx, other(from), b.part.Limit)
	m.Total = time.Since(start)
	after, errAfter := b.sent(ctx, from)
	m.Wire = after - min(before, after)
	_ = wait.Sleep(ctx, pauseAfter)
	var errRead error
	var read redisprobe.Throughput
	if readers != nil {
		_ = wait.Sleep(ctx, readAfter)
		read, errRead = readers.Stop()
	}
	seen, err := client.Stop()
	m.Gap, m.Lost = seen.Longest(), seen.Lost-seen.Repeated
	resumed := seen.Resumed()
	m.Stall = seen.LongestAfter(resumed)
	if readers != nil {
		m.Back, m.Settled, _ = read.Back(start, resumed, asBefore)
	}
	if err = errors.Join(errMove, err, errBefore, errAfter, errRead, stopWriter()); err == nil {
		err = sameData(ctx, redis, digest)
	}
	m.Err = oneLine(err)
	return m
}

// moveToLowMemory is move to a host that has room for 1.75 copies of the data, and notes how many it has used.
func (b *bench) moveToLowMemory(ctx context.Context, w way, digest string) (m Move) {
	target := other(w.host())
	undo, err := b.c.LimitAvailable(ctx, target, b.part.mib*7/4)
	if err != nil {
		return Move{Err: oneLine(err)}
	}
	peak, size, err := b.c.PeakMemory(ctx, target, func() error {
		m = b.move(ctx, w, digest)
		return nil
	})
	m.Peak, m.Err = float64(peak)/float64(max(size, 1)), cmp.Or(m.Err, oneLine(errors.Join(err, undo())))
	return m
}

// sameData compares the digest of all data, less the client's counter, with what it was when it was filled in.
func sameData(ctx context.Context, r harness.Redis, want string) error {
	got, err := r.DigestWithoutCounter(ctx)
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("the digest was %s and is %s", want, got)
	}
	return nil
}

// oneLine is an error's text for a table; empty for none.
func oneLine(err error) string {
	if err == nil {
		return ""
	}
	return strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' }), "; ")
}

// sent is how much has left a host's link since it is up, in bytes.
func (b *bench) sent(ctx context.Context, host string) (uint64, error) {
	out, err := b.c.Lab.Exec(ctx, host, "cat", "/sys/class/net/eth0/statistics/tx_bytes")
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(strings.TrimSpace(string(out)), 10, 64)
}

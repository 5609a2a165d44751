package app

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Frame is one state of a [Bar].
type Frame struct {
	Left, Right string
	Done        float64  // 0 to 1
	Below       []string // further lines
}

// Bar shows progress on stderr. Off a terminal it has only the lines of [Bar.Tell].
type Bar struct {
	w      io.Writer
	told   map[string]string
	screen *mpb.Progress // nil off a terminal
	bar    *mpb.Bar
	frame  atomic.Pointer[Frame]
}

const barScale = 1000

// NewLog returns a Bar that draws nothing.
func (a *Invocation) NewLog() *Bar { return &Bar{w: a.Err, told: map[string]string{}} }

// NewBar returns a Bar that begins with a title. Call Close.
func (a *Invocation) NewBar(title string) *Bar {
	b := a.NewLog()
	if IsTerminal(a.Err) {
		b.frame.Store(&Frame{Left: title})
		b.screen = mpb.New(mpb.WithOutput(a.Err))
		b.w = b.screen
		b.bar = b.screen.AddBar(0, mpb.BarWidth(30),
			mpb.PrependDecorators(decor.Any(func(decor.Statistics) string { return cli.Line(b.frame.Load().Left) })),
			mpb.AppendDecorators(decor.Any(func(decor.Statistics) string { return cli.Line(b.frame.Load().Right) })),
			mpb.BarExtender(mpb.BarFillerFunc(b.drawBelow), false))
		b.bar.SetTotal(barScale, false)
	}
	return b
}

// drawBelow cuts its lines: one that wrapped would break the redraw.
func (b *Bar) drawBelow(w io.Writer, stat decor.Statistics) error {
	for _, line := range b.frame.Load().Below {
		if _, err := fmt.Fprintf(w, "%.*s\n", max(stat.AvailableWidth-1, 0), "  "+cli.Line(line)); err != nil {
			return err
		}
	}
	return nil
}

// Drawn tells whether frames are shown.
func (b *Bar) Drawn() bool { return b.screen != nil }

// Draw replaces the frame.
func (b *Bar) Draw(f Frame) {
	if b.Drawn() {
		b.frame.Store(&f)
		b.bar.SetCurrent(int64(f.Done * barScale))
	}
}

// Tell prints a line above the bar if the state of its subject has changed.
func (b *Bar) Tell(subject, state, line string) {
	if b.told[subject] != state {
		b.told[subject] = state
		fmt.Fprintln(b.w, cli.Line(line))
	}
}

// Close leaves the last frame on the screen.
func (b *Bar) Close() {
	if b.Drawn() {
		b.bar.Abort(false)
		b.screen.Wait()
	}
}

// Transfer is the frame for a copy, with counts, rate and remaining time as far as p has them. p may be nil.
func Transfer(title string, p *vzpb.Progress) Frame {
	f := Frame{Left: title}
	if p == nil {
		return f
	}
	if f.Right = cli.HumanSize(p.DoneBytes); p.TotalBytes > 0 {
		f.Right += "/" + cli.HumanSize(p.TotalBytes)
		f.Done = min(1, float64(p.DoneBytes)/float64(p.TotalBytes))
	}
	f.Right += When(p.TotalFiles > 0, fmt.Sprintf(" %d/%d files", p.DoneFiles, p.TotalFiles))
	f.Right += When(p.RateBps > 0, " "+cli.HumanSize(p.RateBps)+"/s")
	if p.RateBps > 0 && p.TotalBytes > p.DoneBytes {
		f.Right += fmt.Sprint(" ETA ", time.Duration(min((p.TotalBytes-p.DoneBytes)/p.RateBps, 1e6))*time.Second)
	}
	f.Right += When(p.What != "", " "+p.What)
	return f
}

// Transferring returns a function that draws an upload or a download of size bytes: have are there, of which moved have just arrived.
// What a resumed download had before does not count for the rate.
func (b *Bar) Transferring(size int64) func(have, moved int64) {
	began, sum := time.Now(), int64(0)
	return func(have, moved int64) {
		sum += moved
		rate := float64(sum) / max(time.Since(began).Seconds(), 0.001)
		b.Draw(Transfer("", &vzpb.Progress{DoneBytes: uint64(have), TotalBytes: uint64(size), RateBps: uint64(rate)}))
	}
}

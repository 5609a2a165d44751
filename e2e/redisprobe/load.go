package redisprobe

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Throughput is what clients got, interval after interval.
type Throughput []Interval

// Interval is a quarter of a second or so, since the one before.
type Interval struct {
	End       time.Time `json:"end"`
	PerSecond float64   `json:"per_second"` // replies
}

// Load has redis-benchmark read data that Fill has stored, taken at random, with so many connections at a time, until ctx ends. An error is a connection that
// broke.
func Load(ctx context.Context, addr string, mib, clients int) (Throughput, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("load: %w", err)
	}
	cmd := exec.CommandContext(ctx, "redis-benchmark", "-h", host, "-p", port, "-c", strconv.Itoa(clients), "-n", "2000000000", "-r", strconv.Itoa(mib*perMiB),
		"GET", keyOf("__rand_int__"))
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("load: %w", err)
	}
	t := readThroughput(out, time.Now)
	if err := cmd.Wait(); err != nil && ctx.Err() == nil {
		return t, fmt.Errorf("load: %w: %s", err, strings.TrimSpace(said.String()))
	}
	if len(t) == 0 {
		return nil, errors.New("load: redis-benchmark said nothing")
	}
	return t, nil
}

// rate is what redis-benchmark says of the interval that has just ended, each time in the place of the last one.
var rate = regexp.MustCompile(`rps=([0-9.]+)`)

func readThroughput(out io.Reader, now func() time.Time) (t Throughput) {
	lines := bufio.NewScanner(out)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if i := bytes.IndexAny(data, "\r\n"); i >= 0 {
			return i + 1, data[:i], nil
		}
		if atEOF {
			return len(data), nil, nil
		}
		return 0, nil, nil
	})
	for lines.Scan() {
		if m := rate.FindSubmatch(lines.Bytes()); m != nil {
			if n, err := strconv.ParseFloat(string(m[1]), 64); err == nil {
				t = append(t, Interval{now(), n})
			}
		}
	}
	return t
}

// Back returns how long after the time resumed it took until an interval had the given share of the median of those before the time begun.
// settled is what the clients got in the end, as a share of that median. If no interval had so much, back is the whole
// time from resumed to the end, and ok is false.
func (t Throughput) Back(begun, resumed time.Time, share float64) (back time.Duration, settled float64, ok bool) {
	var before, after Throughput
	for i, n := range t {
		switch {
		case !n.End.After(begun):
			before = append(before, n)
		case i > 0 && !t[i-1].End.Before(resumed): // it ran for all of the interval
			after = append(after, n)
		}
	}
	if len(t) == 0 {
		return 0, 0, false
	}
	back = max(0, t[len(t)-1].End.Sub(resumed))
	if len(before) == 0 || len(after) == 0 {
		return back, 0, false
	}
	usual := before.median()
	settled = after[len(after)/2:].median() / usual
	for _, n := range after {
		if n.PerSecond >= share*usual {
			return n.End.Sub(resumed), settled, true
		}
	}
	return back, settled, false
}

func (t Throughput) median() float64 {
	all := make([]float64, 0, len(t))
	for _, n := range t {
		all = append(all, n.PerSecond)
	}
	slices.Sort(all)
	return all[len(all)/2]
}

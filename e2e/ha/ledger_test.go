package ha

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// script is the ledger's init. A container's uptime less its offset is the time since the boot that all hosts of the lab have in common.
const script = `#!/bin/sh
n=0
while :; do
	n=$((n + 1))
	read up idle </proc/uptime
	{ read monotonic; read boottime seconds nanoseconds; } </proc/self/timens_offsets
	echo "$VZ_NODE $VZ_EPOCH $n $up $seconds $nanoseconds" | dd of=/ledger oflag=append conv=notrunc,fsync 2>/dev/null
	usleep 20000
done
`

// ledger is a container that writes down that it runs.
type ledger struct {
	name, ctid string
	file       string // as the machine sees it
}

// line is one entry.
type line struct {
	node  string
	epoch cluster.Epoch
	n     int
	at    time.Duration // since boot
}

// newLedger makes a ledger on a node and starts it. With ha it is on the shared storage, else on the node's own disk.
func newLedger(t *testing.T, ctx context.Context, name, on string, ha bool, args ...string) *ledger {
	t.Helper()
	cmd := append([]string{"create", name, "--ostemplate", "busybox", "--on", on, "--ram", "32M", "--diskspace", "64M", "--init", "/bin/sh /work"}, args...)
	if ha {
		cmd = append(cmd, "--storage", "shared", "--ha", "yes")
	}
	c.Run(t, ctx, cmd...)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if _, err := c.Must(ctx, "destroy", name, "--force", "--yes"); err != nil {
			t.Errorf("destroy after the test: %v", err)
		}
	})
	r, err := c.Container(ctx, name)
	if err != nil {
		t.Fatal(err)
	}
	root := c.Lab.DiskPath(on, "private/"+r.CTID)
	if ha {
		root = c.Lab.SharedPath(r.CTID + "/root")
	}
	l := &ledger{name: name, ctid: r.CTID, file: filepath.Join(root, "ledger")}
	for path, f := range map[string]struct {
		text string
		mode os.FileMode
	}{filepath.Join(root, "work"): {script, 0o755}, l.file: {"", 0o666}} {
		if err := os.WriteFile(path, []byte(f.text), f.mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, f.mode); err != nil { // past the umask
			t.Fatal(err)
		}
	}
	before := uptime()
	c.Run(t, ctx, "start", name)
	first := l.await(t, ctx, "the first line", func(all []line) bool { return len(all) > 0 })[0]
	if after := uptime(); first.at < before || first.at > after {
		t.Fatalf("%s has another clock than the test: its first line is of %v, and was written between %v and %v", name, first.at, before, after)
	}
	return l
}

func (l *ledger) read(t *testing.T) []line {
	t.Helper()
	b, err := os.ReadFile(l.file)
	if err != nil {
		t.Fatal(err)
	}
	var all []line
	for s := range strings.Lines(string(b)) {
		var e line
		var up, seconds, nanoseconds float64
		if _, err := fmt.Sscanf(s, "%s %d %d %f %f %f\n", &e.node, &e.epoch, &e.n, &up, &seconds, &nanoseconds); err != nil {
			t.Fatalf("%s: a torn line %q: %v", l.name, s, err)
		}
		e.at = time.Duration((up-seconds)*float64(time.Second) - nanoseconds)
		all = append(all, e)
	}
	return all
}

// await waits until the ledger says something.
func (l *ledger) await(t *testing.T, ctx context.Context, what string, f func([]line) bool) []line {
	t.Helper()
	for {
		all := l.read(t)
		if f(all) {
			return all
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s: %s: %v; the last lines are %v", l.name, what, ctx.Err(), all[max(0, len(all)-3):])
		}
	}
}

// goesOn waits until the ledger has more than it has now.
func (l *ledger) goesOn(t *testing.T, ctx context.Context) {
	t.Helper()
	n := len(l.read(t))
	l.await(t, ctx, "more lines", func(all []line) bool { return len(all) > n+3 })
}

// judge says what is wrong with a ledger: an epoch with two owners, a life that goes on after the next one has begun, or a lost or repeated entry.
func judge(all []line) error {
	for i, e := range all {
		if i == 0 {
			continue
		}
		was := all[i-1]
		switch {
		case e.epoch < was.epoch:
			return fmt.Errorf("line %d: epoch %d of %s wrote after epoch %d of %s", i+1, e.epoch, e.node, was.epoch, was.node)
		case e.epoch == was.epoch && e.node != was.node:
			return fmt.Errorf("line %d: epoch %d is %s's and %s's", i+1, e.epoch, was.node, e.node)
		case e.epoch == was.epoch && e.n != was.n+1:
			return fmt.Errorf("line %d: %d follows %d in epoch %d", i+1, e.n, was.n, e.epoch)
		case e.epoch > was.epoch && e.n != 1:
			return fmt.Errorf("line %d: epoch %d begins with %d", i+1, e.epoch, e.n)
		}
	}
	return nil
}

// check fails the test if the ledger shows more than one copy at any time.
func (l *ledger) check(t *testing.T) []line {
	t.Helper()
	all := l.read(t)
	if err := judge(all); err != nil {
		t.Errorf("%s: %v", l.name, err)
	}
	return all
}

// gap is the longest time between two lines, and which line followed it.
func gap(all []line) (longest time.Duration, after line) {
	for i := 1; i < len(all); i++ {
		if d := all[i].at - all[i-1].at; d > longest {
			longest, after = d, all[i]
		}
	}
	return longest, after
}

// The judge finds what it is there for.
func TestJudge(t *testing.T) {
	good := []line{{"n1", 1, 1, 0}, {"n1", 1, 2, 0}, {"n2", 2, 1, 0}, {"n2", 2, 2, 0}}
	if err := judge(good); err != nil {
		t.Error(err)
	}
	for name, bad := range map[string][]line{
		"the old copy writes again": append(good[:4:4], line{"n1", 1, 3, 0}),
		"two owners of an epoch":    append(good[:2:2], line{"n2", 1, 3, 0}),
		"a lost line":               append(good[:1:1], line{"n1", 1, 3, 0}),
		"a repeated line":           append(good[:2:2], good[1]),
		"a life without beginning":  append(good[:2:2], good[3]),
	} {
		if judge(bad) == nil {
			t.Errorf("%s: not found", name)
		}
	}
}

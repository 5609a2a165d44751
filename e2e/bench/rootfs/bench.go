package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
)

const template = "debian-redis.tar"

// bench is the lab with the trees to copy.
type bench struct {
	options
	l       *lab.Lab
	ids     map[string][]string // environment of our processes on each host
	daemon  *daemon
	copies  int
	known   string // the template, if our target is to make use of it
	results []result
}

// run measures everything and prints it. Its error says that something could not be measured, or that a copy was wrong; a target that
// was missed is in the table.
func run(ctx context.Context, o options) (err error) {
	c, err := harness.Bare(ctx, lab.Config{Name: "benchrootfs", Nodes: 2, Ephemeral: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(err != nil)) }()
	b := &bench{options: o, l: c.Lab, ids: identities()}
	if b.daemon, err = startDaemon(ctx, b.l); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.daemon.close()) }()
	if err = b.all(ctx); err == nil && len(b.results) > 1 {
		write(os.Stdout, b.results)
	}
	return err
}

// Places on both hosts.
const (
	debian = "/vz/debian"
	small  = "/vz/small"
	sparse = "/vz/sparse"
	known  = "/vz/template.tar"
)

func (b *bench) wants(name string) bool { return b.only == "" || b.only == name }

func (b *bench) all(ctx context.Context) error {
	at := func(dir string) string { return disk(b.l, source, dir) }
	if err := unpack(filepath.Join(harness.TemplateDir(), template), at(debian)); err != nil {
		return err
	}
	if b.wants("template") { // as in a cluster, where every node has every template
		if out, err := exec.Command("cp", filepath.Join(harness.TemplateDir(), template), disk(b.l, target, known)).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	if b.wants("small") || b.wants("changed") {
		if err := smallFiles(at(small), at(debian), b.files); err != nil {
			return err
		}
	}
	for _, t := range []struct{ only, name, dir, known string }{
		{"template", "Debian root of a known template", debian, known},
		{"debian", "Debian root", debian, ""},
		{"small", fmt.Sprintf("%d small files", b.files), small, ""},
	} {
		if !b.wants(t.only) {
			continue
		}
		b.known = t.known
		for _, rate := range []string{lab.RateOff, "1gbit"} {
			if err := b.cold(ctx, t.name, t.dir, rate); err != nil {
				return err
			}
		}
	}
	b.known = ""
	r := rand.New(rand.NewPCG(3, 3))
	if b.wants("changed") {
		const n = 10
		err := b.changed(ctx, result{name: fmt.Sprintf("%d of %d files changed", n, b.files), kind: lastRound}, small, func() error {
			return changeFiles(r, at(small), b.files, n)
		})
		if err != nil {
			return err
		}
	}
	if b.wants("sparse") {
		file := filepath.Join(at(sparse), "file")
		if err := sparseFile(file); err != nil {
			return err
		}
		return b.changed(ctx, result{name: "sparse 4 GiB, 1 % changed", kind: delta}, sparse, func() error { return changeSparse(r, file, 1) })
	}
	return nil
}

// open makes a new empty place on the target, and a way there.
func (b *bench) open(ctx context.Context, name, from string) (w way, to string, err error) {
	b.copies++
	to = fmt.Sprintf("/vz/copy-%d", b.copies)
	if err := os.Mkdir(disk(b.l, target, to), 0o700); err != nil {
		return nil, "", err
	}
	if name == rsyncName {
		return &rsync{l: b.l, daemon: b.daemon, from: from, to: to}, to, nil
	}
	w, err = newOurs(ctx, b.l, b.ids, from, to, b.known)
	return w, to, err
}

// order lets the ways go first in turns.
func order(run int) []string {
	if run%2 == 0 {
		return []string{oursName, rsyncName}
	}
	return []string{rsyncName, oursName}
}

// settle lets nobody pay for what was written before.
func (b *bench) settle(ctx context.Context) error {
	_, err := b.l.Exec(ctx, target, "sync", "-f", "/vz")
	return err
}

func (b *bench) cold(ctx context.Context, name, from, rate string) error {
	for _, host := range []string{source, target} {
		if err := b.l.Rate(host, rate); err != nil {
			return err
		}
	}
	res := result{name: name, kind: coldUncapped, runs: make([]pair, b.runs)}
	if rate != lab.RateOff {
		res.name, res.kind = name+", "+rate, coldCapped
	}
	last := make(map[string]string)
	for i := range b.runs {
		for _, way := range order(i) {
			w, to, err := b.open(ctx, way, from)
			if err != nil {
				return err
			}
			if err := b.settle(ctx); err != nil {
				return err
			}
			f, err := w.copy(ctx)
			if err != nil {
				return fmt.Errorf("%s by %s: %w", name, way, err)
			}
			res.runs[i].set(way, f)
			if err := res.closed(w, way); err != nil {
				return err
			}
			if i == b.runs-1 {
				last[way] = to
			} else if err := os.RemoveAll(disk(b.l, target, to)); err != nil {
				return err
			}
		}
	}
	return b.finish(res, from, last)
}

// closed ends a way and notes what memory it took.
func (r *result) closed(w way, name string) error {
	peak, err := w.close()
	if name == oursName {
		r.peak = max(r.peak, peak)
	}
	return err
}

// finish tells the result at once, for the rest takes time, too: it checks the copies and removes them.
func (b *bench) finish(res result, from string, copies map[string]string) error {
	write(os.Stdout, []result{res})
	b.results = append(b.results, res)
	for name, to := range copies {
		if err := treetest.Compare(disk(b.l, source, from), disk(b.l, target, to), treetest.Options{}); err != nil {
			return fmt.Errorf("%s: the copy by %s is wrong: %w", res.name, name, err)
		}
		if err := os.RemoveAll(disk(b.l, target, to)); err != nil {
			return err
		}
	}
	return nil
}

// changed copies the tree by both ways and then, again and again, changes something and measures how long each takes to follow.
func (b *bench) changed(ctx context.Context, res result, from string, change func() error) error {
	for _, host := range []string{source, target} {
		if err := b.l.Rate(host, lab.RateOff); err != nil {
			return err
		}
	}
	ways, places := map[string]way{}, map[string]string{}
	for _, name := range order(0) {
		w, to, err := b.open(ctx, name, from)
		if err != nil {
			return err
		}
		if _, err := w.copy(ctx); err != nil {
			return fmt.Errorf("first copy by %s: %w", name, err)
		}
		ways[name], places[name] = w, to
	}
	for i := range b.passes {
		if err := change(); err != nil {
			return err
		}
		if err := b.settle(ctx); err != nil {
			return err
		}
		var p pair
		for _, name := range order(i) {
			f, err := ways[name].copy(ctx)
			if err != nil {
				return fmt.Errorf("%s by %s: %w", res.name, name, err)
			}
			p.set(name, f)
		}
		res.runs = append(res.runs, p)
	}
	for name, w := range ways {
		if err := res.closed(w, name); err != nil {
			return err
		}
	}
	return b.finish(res, from, places)
}

package tartree

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

type direct struct{ r *rootsync.Receiver }

func (l direct) Send(ctx context.Context, b *vzpb.TreeBatch) error { return l.r.Apply(ctx, b) }

func migrate(ctx context.Context, from, to string) error {
	s, err := rootsync.NewSender(from, nil)
	if err != nil {
		return err
	}
	defer s.Close()
	r, err := rootsync.NewReceiver(to, rootsync.Limits{})
	if err != nil {
		return err
	}
	defer r.Close()
	sent, err := s.Round(ctx, []rootsync.Lane{direct{r}, direct{r}}, true)
	if err != nil {
		return err
	}
	return r.EndRound(ctx, sent.Last)
}

func backUpAndRestore(ctx context.Context, from, to string) error {
	var archive bytes.Buffer
	w, err := backup.NewWriter(&archive, backup.Manifest{Format: backup.Format}, true)
	if err != nil {
		return err
	}
	if err := errors.Join(Pack(ctx, w, from, Options{Tree: backup.RootTree}), w.Finish()); err != nil {
		return err
	}
	r, err := backup.NewReader(&archive)
	if err != nil {
		return err
	}
	defer r.Close()
	return Extract(ctx, r, to, Options{Tree: backup.RootTree})
}

// makeTree makes n directories, each with a small file: side by side, or each in the one before.
func makeTree(root string, n int, nested bool) error {
	at, err := fstree.OpenRoot(root)
	for i := 0; i < n && err == nil; i++ {
		name := "d"
		if !nested {
			name = fmt.Sprint(i)
		}
		err = errors.Join(unix.Mkdirat(at, name, 0o755), os.WriteFile(fmt.Sprintf("/proc/self/fd/%d/%s/f", at, name), []byte(name), 0o644))
		if above := at; nested && err == nil {
			at, err = fstree.OpenBeneath(above, name, unix.O_DIRECTORY)
			unix.Close(above)
		}
	}
	return errors.Join(err, unix.Close(at))
}

func cpuTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // cannot fail
	return time.Duration(t.Nano())
}

// BenchmarkScale reports by how much the CPU time of each path grows when a tree has ten times the files, or the depth.
func BenchmarkScale(b *testing.B) {
	must := func(b *testing.B, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	type step struct {
		name string
		run  func(ctx context.Context, from, to string) error
	}
	steps := []step{
		{"migration", migrate},
		{"backup", backUpAndRestore},
		{"conversion", func(ctx context.Context, from, to string) error { return fstree.Copy(ctx, from, to, fstree.Shift{}) }},
		{"usage", func(ctx context.Context, from, _ string) error { _, err := fstree.MeasureDir(ctx, from); return err }},
	}
	for _, shape := range []string{"files", "depth"} {
		for _, n := range []int{300, 3000} {
			b.Run(fmt.Sprintf("%s/%d-to-%d", shape, n, 10*n), func(b *testing.B) {
				base := b.TempDir()
				cost := map[string]*[2]time.Duration{"removal": {}}
				for i, size := range []int{n, 10 * n} {
					from, to := filepath.Join(base, "from"), filepath.Join(base, "to")
					must(b, errors.Join(os.Mkdir(from, 0o755), makeTree(from, size, shape == "depth")))
					for range b.N {
						for _, s := range steps {
							if cost[s.name] == nil {
								cost[s.name] = &[2]time.Duration{}
							}
							must(b, os.Mkdir(to, 0o755))
							start := cpuTime()
							must(b, s.run(b.Context(), from, to))
							made := cpuTime()
							must(b, fstree.RemoveAll(to))
							cost[s.name][i] += made - start
							cost["removal"][i] += cpuTime() - made
						}
					}
					must(b, fstree.RemoveAll(from))
				}
				for name, c := range cost {
					b.ReportMetric(float64(c[1])/float64(c[0]), name)
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

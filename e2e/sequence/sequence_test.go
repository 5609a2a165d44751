package sequence

import (
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

var (
	first    = flag.Uint64("first", 1, "the first seed")
	seeds    = flag.Uint64("seeds", 2, "how many seeds")
	length   = flag.Int("steps", 50, "at least so many steps are drawn from each seed")
	replay   = flag.String("replay", "testdata/*.seq", "the files that TestWritten runs")
	programs = flag.String("programs", "", "a directory with other daemons and their client, such as a release's")
	shrinkIn = flag.Duration("shrink", 5*time.Minute, "for how long a failing sequence is shrunk")
	patience = flag.Int("patience", 120, "attempts, up to a second apart, after which a state counts as permanent")
)

func TestDrawn(t *testing.T) {
	for seed := *first; seed < *first+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { judge(t, draw(seed, *length)) })
	}
}

func TestWritten(t *testing.T) {
	paths, err := filepath.Glob(*replay)
	if len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", *replay, err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".seq"), func(t *testing.T) {
			text, err := os.ReadFile(path)
			harness.Check(t, err)
			var steps []string
			for line := range strings.Lines(string(text)) {
				if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
					steps = append(steps, line)
				}
			}
			judge(t, steps)
		})
	}
}

func judge(t *testing.T, steps []string) {
	t.Parallel()
	name := fmt.Sprintf("seq%08x", crc32.ChecksumIEEE([]byte(t.Name()+*programs)))
	o := play(t.Context(), name, steps, t.Output())
	if t.Logf("%d of %d steps performed", o.performed, len(steps)); o.failure == nil {
		return
	}
	t.Errorf("%v\nThe logs are in %s.", o.failure, lab.DefaultDir(name))
	end := time.Now().Add(*shrinkIn)
	steps = shrink(steps[:o.reached], func(fewer []string) int {
		// A step that must succeed would fail for the lack of another.
		if o.failure.kind == unexpected || time.Now().After(end) || !slices.ContainsFunc(fewer, func(s string) bool { return strings.Contains(s, "create ") }) {
			return 0
		}
		again := play(t.Context(), name+"-shrunk", fewer, io.Discard)
		if again.failure == nil || again.failure.kind != o.failure.kind {
			return 0
		}
		o = again
		return o.reached
	})
	t.Logf("Save this, and replay it with -run Written -replay FILE:\n# %s\n%s", strings.ReplaceAll(o.failure.Error(), "\n", " "), strings.Join(steps, "\n"))
}

// Package limittest holds the product to the tables of docs/limits.md, for tests.
package limittest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// What Capped allows a test.
const (
	memoryCap = 1 << 30
	timeCap   = 3 * time.Minute
)

const childEnv = "LIMITTEST_CAPPED"

var units = map[string]int64{
	"": 1, "bytes": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40, "PiB": 1 << 50, "Mi": 1 << 20,
	"ms": int64(time.Millisecond), "s": int64(time.Second), "min": int64(time.Minute), "h": int64(time.Hour), "days": int64(24 * time.Hour),
}

// Try calls try with the value of the named limit, which must succeed, and with one more, which must be refused. Both run under Capped.
func Try(t *testing.T, name string, try func(t *testing.T, n int64) error) {
	t.Helper()
	limit := Value(t, name)
	t.Run(name, func(t *testing.T) {
		Capped(t, func() {
			if err := try(t, limit); err != nil {
				t.Errorf("%d, the limit, is refused: %v", limit, err)
			}
			err := try(t, limit+1)
			if err == nil {
				t.Errorf("%d, one beyond the limit, is accepted", limit+1)
			}
			t.Logf("beyond the limit: %.300v", err)
		})
	})
}

// Measured compares the named limit with what the product was seen to allow.
func Measured[N ~int | ~int64](t testing.TB, name string, allowed N) {
	t.Helper()
	if limit := N(Value(t, name)); allowed != limit {
		t.Errorf("%s: %v are allowed, and the manual says %v", name, allowed, limit)
	}
}

// Value returns the named limit as the manual states it: a count, bytes or nanoseconds.
func Value(t testing.TB, name string) int64 {
	t.Helper()
	limit, ok := table(t)[name]
	if !ok {
		t.Fatalf("docs/limits.md has no limit %q", name)
	}
	return limit
}

// Capped runs the test t once more, in a process with limits on its memory and time, and calls body only there.
func Capped(t *testing.T, body func()) {
	t.Helper()
	if os.Getenv(childEnv) == t.Name() {
		defer capMemory(t)()
		body()
		return
	}
	levels := strings.Split(t.Name(), "/")
	for i, level := range levels {
		levels[i] = "^" + regexp.QuoteMeta(level) + "$"
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeCap+time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, self, "-test.v", "-test.timeout", timeCap.String(), "-test.run", strings.Join(levels, "/"))
	cmd.Env = append(os.Environ(), childEnv+"="+t.Name())
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()+" ") {
		t.Fatalf("with %d MiB and %v: %v\n%.20000s", memoryCap>>20, timeCap, err, out)
	}
	t.Logf("%.2000s", out)
}

// capMemory returns a check of the peak: the kernel's limit lets one large allocation of Go's pass, which is mapped over a reservation.
func capMemory(t *testing.T) (check func()) {
	// The race detector maps many times the memory that a program uses.
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		return func() {}
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: memoryCap, Max: memoryCap}); err != nil {
		t.Fatal(err)
	}
	return func() {
		status, _ := os.ReadFile("/proc/self/status")
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		var kib int64
		if _, err := fmt.Sscan(peak, &kib); err != nil || kib > memoryCap>>10 {
			t.Errorf("its memory has reached %d MiB: %v", kib>>10, err)
		}
	}
}

// root is the directory of the project. It is looked up before any test can change the working directory.
var root = func() string {
	dir, _ := os.Getwd()
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "docs", "limits.md")); err == nil {
			break
		}
	}
	return dir
}()

func table(t testing.TB) map[string]int64 {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "docs", "limits.md"))
	if err != nil {
		t.Fatal(err)
	}
	limits := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		// A row is a name, an amount and perhaps a note.
		cells := strings.Split(strings.TrimSpace(line), " | ")
		if !strings.Contains(line, "|") || cells[0] == "limit" || strings.HasPrefix(line, "---|") {
			continue
		}
		if len(cells) != 2 && len(cells) != 3 {
			t.Fatalf("docs/limits.md: not two or three cells: %s", line)
		}
		if _, twice := limits[cells[0]]; twice {
			t.Fatalf("docs/limits.md has %q twice", cells[0])
		}
		if limits[cells[0]], err = amount(cells[1]); err != nil {
			t.Fatalf("docs/limits.md: %s: %v", cells[0], err)
		}
	}
	return limits
}

// amount reads "2,000", "64 KiB" or "15 s".
func amount(cell string) (int64, error) {
	number, unit, _ := strings.Cut(cell, " ")
	n, err := strconv.ParseInt(strings.ReplaceAll(number, ",", ""), 10, 64)
	if err != nil || units[unit] == 0 {
		return 0, fmt.Errorf("%q is not a whole number with a known unit", cell)
	}
	return n * units[unit], nil
}

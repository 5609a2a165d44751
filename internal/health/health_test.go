package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// answers is a guest with systemd.
type answers func(ctx context.Context, argv []string) (output string, code int, err error)

func (answers) Systemd(string) bool { return true }

func (f answers) Probe(ctx context.Context, _ string, argv []string, stdout, _ io.Writer) (int, error) {
	out, code, err := f(ctx, argv)
	_, _ = io.WriteString(stdout, out)
	return code, err
}

func systemd(state string, failed ...string) answers {
	return func(_ context.Context, argv []string) (out string, _ int, _ error) {
		if argv[1] == "show" {
			return "SystemState=" + state + "\n", 0, nil
		}
		for _, unit := range failed {
			out += "● " + unit + " loaded failed failed Its description\n"
		}
		return out, 0, nil
	}
}

func ends(output string, code int, err error) answers {
	return func(context.Context, []string) (string, int, error) { return output, code, err }
}

func TestBeforeAndAfter(t *testing.T) {
	hangs := answers(func(ctx context.Context, _ []string) (string, int, error) { <-ctx.Done(); return "", 0, ctx.Err() })
	var many []string
	for i := range 1000 {
		many = append(many, fmt.Sprintf("sshd@%d-10.0.0.1.service", i))
	}
	for name, tc := range map[string]struct {
		command       string
		before, after answers
		state         cluster.HealthState
		detail        string
	}{
		"no failed unit":   {"", systemd("running"), systemd("running"), cluster.HealthPassed, ""},
		"the same unit":    {"", systemd("degraded", "a.service"), systemd("degraded", "a.service"), cluster.HealthPassed, "a.service"},
		"another unit":     {"", systemd("degraded", "a.service"), systemd("degraded", "b.service"), cluster.HealthFailed, `1 unit(s) newly failed: "b.service"`},
		"booting before":   {"", systemd("starting"), nil, cluster.HealthUnknown, "booting"},
		"booting for ever": {"", systemd("running"), systemd("starting"), cluster.HealthFailed, "booting"},
		"shutting down":    {"", systemd("running"), systemd("stopping"), cluster.HealthFailed, "stopping"},
		"systemd hangs":    {"", systemd("running"), hangs, cluster.HealthFailed, "did not end within 10s"},
		"no systemctl":     {"", ends("", 127, nil), nil, cluster.HealthUnknown, "status 127"},
		"too many units":   {"", systemd("degraded", many...), nil, cluster.HealthUnknown, "too many"},
		"a flood":          {"x", ends("", 0, nil), ends(strings.Repeat("y\n", 1<<20), 1, nil), cluster.HealthFailed, `y\n..."`},
		"hangs all along":  {"x", hangs, hangs, cluster.HealthFailedBefore, "did not end"},
		"mended":           {"x", ends("", 1, nil), ends("", 0, nil), cluster.HealthPassed, ""},
		"cannot be run":    {"x", ends("", 0, errors.New("no pids")), nil, cluster.HealthUnknown, "no pids"},
		"has ended":        {"x", ends("", 0, nil), ends("", 0, ErrStopped), cluster.HealthFailed, "does not run"},
		"did not run":      {"x", ends("", 0, ErrStopped), nil, "", ""},
		"full before":      {"x", ends("", 0, ErrFull), nil, cluster.HealthUnknown, "too little memory"},
		"full after":       {"", systemd("running"), ends("", 0, ErrFull), cluster.HealthUnknown, "too little memory"},
		"turned off":       {cluster.HealthCheckNone, nil, nil, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := cluster.Container{Spec: cluster.Spec{HealthCheck: tc.command}}
				h := Before(t.Context(), tc.before, c)
				if h.Open() {
					h = After(t.Context(), tc.after, c, h, time.Minute)
				}
				if h.State != tc.state || !strings.Contains(h.Detail, tc.detail) || len(h.Detail) > 5*maxShown {
					t.Errorf("%+v, want %s with %q", h, tc.state, tc.detail)
				}
			})
		})
	}
}

func TestTryLimit(t *testing.T) {
	limit := time.Duration(limittest.Value(t, "time of one try of a health check"))
	synctest.Test(t, func(t *testing.T) {
		for took, failed := range map[time.Duration]bool{limit - time.Millisecond: false, limit + time.Millisecond: true} {
			slow := answers(func(ctx context.Context, _ []string) (string, int, error) { return "", 0, wait.Sleep(ctx, took) })
			if h := Before(t.Context(), slow, cluster.Container{Spec: cluster.Spec{HealthCheck: "x"}}); h.FailedBefore != failed {
				t.Errorf("after %v: %+v", took, h)
			}
		}
	})
}

func FuzzUnitNames(f *testing.F) {
	f.Add("● a.service loaded failed failed A\n* b\\x2d.mount loaded\n\n\x1b[0m\xff")
	f.Fuzz(func(t *testing.T, list string) {
		names := unitNames(list)
		if stored := strings.Fields(strings.ToValidUTF8(strings.Join(names, " "), "?")); !slices.Equal(stored, names) {
			t.Errorf("%q comes back from a record as %q", names, stored)
		}
	})
}

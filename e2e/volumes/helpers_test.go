package volumes

import (
	"context"
	"strings"
	"testing"
)

func do(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.Must(t.Context(), args...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

func refused(t *testing.T, why string, args ...string) {
	t.Helper()
	if r, err := c.CLI(t.Context(), args...); err != nil || r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, why) {
		t.Fatalf("%v: %+v, %v; want a failure with %q", args, r, err, why)
	}
}

func expect(t *testing.T, container, script, want string) {
	t.Helper()
	if got := strings.Join(strings.Fields(do(t, "exec", container, "--", "sh", "-ec", script)), " "); got != want {
		t.Fatalf("%s in %s: %q, want %q", script, container, got, want)
	}
}

// create starts a container on n1. Later flags override earlier ones.
func create(t *testing.T, name string, args ...string) {
	t.Helper()
	do(t, append([]string{"create", name, "--ostemplate=busybox", "--on=n1", "--diskspace=64M", "--start"}, args...)...)
	t.Cleanup(func() {
		if _, err := c.Must(context.Background(), "destroy", name, "--force", "--yes"); err != nil {
			t.Error(err)
		}
	})
}

// onHost runs a script on a node.
func onHost(t *testing.T, node, script string) string {
	t.Helper()
	out, err := c.Lab.Exec(t.Context(), node, "sh", "-ec", script)
	if err != nil {
		t.Fatalf("%s on %s: %v: %s", script, node, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// count has a process write rising numbers to open files, so that a move that loses a write or restarts it shows.
func count(t *testing.T, container string, dirs ...string) (check func()) {
	t.Helper()
	for _, dir := range dirs {
		expect(t, container, "setsid sh -c 'i=0; while :; do i=$((i+1)); echo $i; usleep 5000; done' >"+dir+"/count 2>/dev/null </dev/null &", "")
	}
	return func() { t.Helper(); stillCounting(t, container, dirs) }
}

func stillCounting(t *testing.T, container string, dirs []string) {
	t.Helper()
	for _, dir := range dirs {
		expect(t, container, "f="+dir+"/count; n=$(wc -l <$f); for _ in $(seq 1000); do [ $(wc -l <$f) -gt $n ] && break; sleep .01; done; "+
			"[ $(wc -l <$f) -gt $n ]; awk '$1 != NR {exit 1}' $f; echo ok", "ok")
	}
}

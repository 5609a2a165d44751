package generated

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// startRestless starts programs of testdata/restless.c.
func (g guest) startRestless(names string) {
	g.sh("mkdir /g; : >/g/out; for p in " + names + "; do setsid generated restless $p </dev/null >>/g/out 2>&1 & done")
}

// goOn waits for further steps of each, and fails the test if one has noticed anything.
func (g guest) goOn(names, steps, after string) {
	g.t.Helper()
	out := g.sh(`for p in ` + names + `; do : >>/g/$p.steps; echo $p $(wc -c </g/$p.steps); done | while read p n; do
		i=0; until [ $(wc -c </g/$p.steps) -ge $((n + ` + steps + `)) ] || [ $((i += 1)) -gt 400 ]; do usleep 50000; done
		[ $i -le 400 ] || echo $p stands still
	done; sort /g/out | uniq -c; : >/g/out`)
	if out != "" {
		g.t.Errorf("after %s:\n%s", after, out)
	}
}

func TestLookingChangesNothing(t *testing.T) {
	t.Parallel()
	g, remove := newGuest(t, "generated")
	defer remove()
	const names = "lock program port events space"
	g.startRestless(names)
	for _, commands := range [][]string{
		{"check", "check", "check", "check --to n2"},
		{"migrate --to n2 --rehearse"},
		{"backup --output " + filepath.Join(t.TempDir(), "backup.tar.zst")},
		{"migrate --to n2", "migrate --to n1 --mode precopy"},
	} {
		for _, command := range commands {
			words := strings.Fields(command)
			g.must(append([]string{words[0], g.name}, words[1:]...)...)
		}
		g.goOn(names, "1", commands[0])
	}
}

func TestRoundsChangeNothing(t *testing.T) {
	t.Parallel()
	g, remove := newGuest(t, "generated", "--replica", "n2", "--replica-interval", "1s")
	defer remove()
	const names = "timeout lock program port events"
	g.startRestless(names)
	g.goOn(names, "3", "a replica's rounds")
}

func TestLingeringCloseIsWaitedFor(t *testing.T) {
	t.Parallel()
	g, remove := newGuest(t, "generated")
	defer remove()
	g.startRestless("linger")
	for _, command := range [][]string{{"backup", g.name, "--output", filepath.Join(t.TempDir(), "backup.tar.zst")}, {"migrate", g.name, "--to", "n2"}} {
		g.sh(fmt.Sprintf(await, "closing"))
		g.must(command...)
		if out := g.sh(fmt.Sprintf(await, "closed") + "cat /g/out; rm /g/closing /g/closed"); out != "" {
			t.Errorf("after %s: %s", command[0], out)
		}
	}
}

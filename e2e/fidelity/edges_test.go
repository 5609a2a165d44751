package fidelity

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// An abort would update the connection's window, so the first attempt is the move.
func TestWindowTakenBack(t *testing.T) {
	g := newGuest(t)
	g.start("window_taken_back")
	g.migrate()
	g.finish("window_taken_back")
}

func TestMappedSockets(t *testing.T) {
	for fixture, reason := range map[string]string{"tcp_mapped": "has mapped a TCP socket", "ring_without_descriptor": "has closed a socket whose ring"} {
		t.Run(fixture, func(t *testing.T) {
			g := newGuest(t)
			g.start(fixture)
			g.refused(reason)
			g.finish(fixture)
		})
	}
}

// The last number that a guest may use moves, unless the host leaves CRIU no room above it. Then the number that the refusal names does.
func TestHighestDescriptor(t *testing.T) {
	g := newGuest(t)
	limit, err := strconv.Atoi(strings.TrimSpace(g.sh("ulimit -Hn")))
	harness.Check(t, err)
	g.sh(fmt.Sprintf("echo %d >/number", limit-1))
	g.start("high_descriptor")
	if found := g.check(g.name); len(found) > 0 {
		named := regexp.MustCompile(`has a descriptor above number (\d+)`).FindStringSubmatch(found.Error())
		if named == nil {
			t.Fatal(found)
		}
		g.refused(named[0])
		g.finish("high_descriptor")
		g.sh("rm /migrated; echo " + named[1] + " >/number")
		g.start("high_descriptor")
	}
	g.journey()
	g.finish("high_descriptor")
}

func TestTimersExpireInTheFreeze(t *testing.T) {
	for name, way := range map[string]func(*guest){"abort": (*guest).abort, "move": func(g *guest) { g.migrate() }} {
		t.Run(name, func(t *testing.T) {
			g := newGuest(t)
			g.start("alarm_ends_call", "timers_expire_in_dump")
			for range 3 {
				way(g)
			}
			g.finish("alarm_ends_call", "timers_expire_in_dump")
		})
	}
}

func TestFiredEntryOfAnIdleListener(t *testing.T) {
	g := newGuest(t)
	g.start("one_shot_listener")
	g.migrate()
	g.migrate()
	g.finish("one_shot_listener")
}

func TestSocketTypeAndGroup(t *testing.T) {
	g := newGuest(t)
	g.start("socket_type_and_group")
	g.migrate()
	g.finish("socket_type_and_group")
}

// The log is rotated at 1 MiB, so the line is in its older file.
func TestConsoleLogMovesWhole(t *testing.T) {
	g := newQuietGuest(t)
	g.sh("{ yes 0123456789abcde | head -c 900000; echo; echo before-rotation; yes 0123456789abcde | head -c 150000; echo; echo after-rotation; } >/dev/console")
	harness.Await(t, t.Context(), "the last line", func() error {
		if !strings.Contains(g.must("console", g.name), "after-rotation") {
			return errors.New("it is not logged")
		}
		return nil
	})
	for _, way := range []string{"--standby=false", "--standby", "--mode=restart"} {
		g.migrate(way)
		if out := g.must("console", g.name, "--tail", "1M"); !strings.Contains(out, "before-rotation") || !strings.Contains(out, "after-rotation") {
			t.Fatalf("%s: %d bytes of the log have arrived", way, len(out))
		}
	}
}

//go:build failpoints

package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// disasterScript draws commands and faults, some of which never end. One host at most is lost.
func disasterScript(seed uint64) string {
	r := &dice{rand.New(rand.NewPCG(seed, 0xd15a))}
	one := func(of ...string) string { return of[r.IntN(len(of))] }
	lines := []string{fmt.Sprintf("cluster seed=%d shared tasks", seed), "run c1 on n1 " + one("replica", "ha replica"),
		"run c2 on " + r.node(3) + one("", "", " ha", " replica"), "snapshot c1 a; backup c2; wait 2s", "save-masters"}
	doomed, lost := r.node(3), false
	for range 10 + r.IntN(10) {
		line := one("backup $c", "backup $c", "restore-backup $c", "snapshot $c $s", "snapshot $c $s memory", "rollback $c $s", "delete-snapshot $c $s",
			"suspend $c", "cancel $c", "start $c", "stop $c", "set-ha $c yes", "set-ha $c no", "migrate $c to $n", "migrate $c to $n", "migrate $c to $n restart",
			"replicate $c to $n", "rescue $c", "rescue $c", "drop-kept $c", "save-masters")
		if r.IntN(5) < 2 {
			const deaf = "cut @$c masters; "
			line = one("lose-host "+doomed, "lose-host "+doomed, "lose-disk $h", "late-disk $h $d", "restore-masters", "restore-masters", "clock leader "+one("1h", "-1h", "0s"),
				"depose", "crash $h $d", "outage $h $d", deaf+"after $d: heal", deaf+"stop $c; set-ha $c "+one("yes", "no")+"; start $c; after $d: heal")
		}
		if r.IntN(8) == 0 { // at any point of a migration
			line = fmt.Sprintf("migrate $c to $n; wait %v; %s", r.upTo(500*time.Millisecond),
				one("lose-host "+doomed, "lose-disk $h", "late-disk $h $d", "save-masters", "restore-masters"))
		}
		if line == "lose-host "+doomed {
			if lost {
				line = "remove " + doomed
			}
			lost = true
		}
		c, n := one("c1", "c1", "c2"), r.node(3)
		fill := strings.NewReplacer("$c", c, "$n", n, "$h", one(n, "@"+c), "$s", one("a", "a", "b"), "$d", (4*time.Second + r.upTo(50*time.Second)).String())
		lines = append(lines, fill.Replace(line), fmt.Sprint("wait ", r.upTo(time.Duration(r.pick(1, 1, 4, 4, 30))*time.Second)))
	}
	return strings.Join(lines, "\n") + "\n"
}

func TestRandomDisasters(t *testing.T) {
	if *oneSeed != 0 {
		t.Log(playRandom(t, *oneSeed, disasterScript(*oneSeed)).exact())
		return
	}
	for i := range uint64(*seeds / 10) {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			t.Parallel()
			playRandom(t, i+1, disasterScript(i+1))
		})
	}
}

// Each case names what must happen on the way, in order. The world judges the rest.
func TestDisasters(t *testing.T) {
	for name, tc := range map[string]struct{ with, script, events string }{
		"tasks": {"", "snapshot c a memory; wait 3s; migrate c to n2; wait 5s; rollback c a; wait 5s; suspend c; wait 3s; outage n2 5s",
			"n1: the snapshot of|n2: the snapshot restore of|n2: the suspend of|n2: c runs"},
		"wrong clock": {"", "clock leader 24h; backup c; wait 5s; clock leader 0s; backup c; wait 5s; restore-backup c",
			"a backup of c expires|the restore of c is done"},
		"unheard orders":                   {"replica", "cut n1 masters; stop c; set-ha c yes; start c; wait 50s", "n1 is offline|n1 is online"},
		"lost disk":                        {"ha replica", "lose-disk n1", "made from its replica"},
		"late disk":                        {"", "snapshot c a; wait 3s; late-disk n1 30s", "is back|n1: c runs"},
		"lost target":                      {"", "at n2 target.release.before: lose-host n2\nmigrate c to n2; wait 5s", "committed|n1: c runs"},
		"kept copy":                        {"ha replica", "outage n1 50s; wait 45s; cut n1 n2 n3; wait 15s; lose-host n2; lose-disk n3", "made from a kept copy"},
		"restored masters and a late disk": {"", "save-masters; stop c; start c; stop c; start c; wait 3s; late-disk n1 20s; restore-masters", "is back|n1: c runs"},
		"restored masters and a backup":    {"", "save-masters; backup c; wait 3s; lose-host n1; restore-masters", "made from a backup"},
		"restored masters and a target's lost disk": {"", "save-masters\nat n2 target.release.after: halt; lose-disk n2\nmigrate c to n2; wait 3s; restore-masters",
			"n1: its copy of c is kept|made from a kept copy"},
		"restored masters and a retired host": {"", "stop c; wait 2s; save-masters; migrate c to n2; wait 5s; snapshot c a; wait 3s; lose-host n1; restore-masters; wait 30s; remove n1",
			"n2: the snapshot of|n2: c runs"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			happen(t, playRandom(t, 0, "cluster tasks\nrun c on n1 "+tc.with+"\n"+tc.script).String(), tc.events)
		})
	}
}

// happen requires events in a log, in their order.
func happen(t *testing.T, log, events string) {
	t.Helper()
	rest, found := log, false
	for event := range strings.SplitSeq(events, "|") {
		if _, rest, found = strings.Cut(rest, event); !found {
			t.Fatalf("%q does not happen:\n%s", event, log)
		}
	}
}

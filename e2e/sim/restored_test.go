//go:build failpoints

package sim

import (
	"flag"
	"fmt"
	"strings"
	"testing"
)

var everyCase = flag.Bool("every-case", false, "TestRestoredAtEveryStep plays all of its cases, not a sample")

// Restored masters find a migration from n1 to n2 that was committed. Their snapshot is from before it, from its middle, or from after the commit.
func TestRestoredMastersKeepTheCommit(t *testing.T) {
	const (
		sourceDies = "at n1 source.forward.before: kill n1\nmigrate c to n2; wait 40s; $late; "
		targetDies = "at n2 target.release.after: kill n2\nmigrate c to n2; wait 2s; $late; "
		targetOff  = "at n2 target.release.before: power-off n2\nmigrate c to n2; wait 2s; $late; "
	)
	for name, tc := range map[string]struct {
		script, events string
		shared         bool // it holds on shared storage too
		starts         int  // how often the container begins to run
	}{
		"the source reports first": {sourceDies + "cut n2 masters; boot n1; restore-masters; wait 3s; heal", "n2: c runs", true, 1},
		"the source reports last":  {sourceDies + "restore-masters; wait 20s; boot n1", "n2: c runs", true, 1},
		"it has moved on":          {sourceDies + "migrate c to n3; wait 5s; restore-masters; wait 20s; boot n1", "n3: c runs", true, 2},
		"the target has released":  {targetDies + "restore-masters; boot n2", "n2: c runs", true, 1},
		"only the target knows":    {targetDies + "kill n1; restore-masters; boot n1 n2", "n2: c runs", true, 1},
		"only the source knows": {"at n2 target.restore.after: after 1ns: cut masters -> n2\nmigrate c to n2; wait 2s; $late; kill n2; heal; restore-masters; boot n2",
			"to n2: committed|restore-masters|n2: c runs", true, 1},
		"a post-copy fetches": {"at n2 target.release.after: cut n1 n2\nmigrate c to n2 postcopy; wait 1s; $late; restore-masters; wait 5s; heal", "n2: c runs", false, 1},
		"a restart":           {"at n2 target.release.before: kill n2\nmigrate c to n2 restart; wait 2s; $late; restore-masters; boot n2", "n2: c runs", true, 1},
		"a stopped one":       {"stop c; wait 3s\nat n2 target.release.before: kill n2\nmigrate c to n2; wait 2s; $late; restore-masters; boot n2; wait 20s; settle; start c", "start c|n2: c runs", true, 1},
		"the source is lost":  {targetDies + "power-off n1; restore-masters; boot n2; wait 40s; take c from found:n2; wait 10s; boot n1", "n2: c runs", false, 1},
		"the target is lost": {targetOff + "restore-masters; wait 40s; take c from found; wait 10s; boot n2; wait 20s; migrate c to n2",
			"n1: c runs|boot n2|n2: c runs", false, 2},
		"the target is lost with newer files": {sourceDies + "power-off n2; restore-masters; boot n1; wait 40s; take c from found; wait 10s; boot n2",
			"n1: c runs|n2: its copy of c is kept", false, 2},
	} {
		for when, save := range map[string]struct{ early, late string }{
			"before": {"save-masters", "wait 0s"},
			"during": {"at n2 target.reserve.before: save-masters", "wait 0s"},
			"after":  {"", "save-masters"},
		} {
			for storage, with := range map[string]string{"local": "", "shared": "ha"} {
				if with != "" && !tc.shared {
					continue
				}
				t.Run(name+"/"+when+"/"+storage, func(t *testing.T) {
					t.Parallel()
					script := "cluster shared tasks\nrun c on n1 " + with + "\n" + save.early + "\n" + strings.Replace(tc.script, "$late", save.late, 1)
					log := playRandom(t, 0, script+"\nwait 30s; settle").String()
					if happen(t, log, tc.events); with == "" && strings.Count(log, ": c runs") != tc.starts {
						t.Errorf("it should begin to run %d times:\n%s", tc.starts, log)
					}
				})
			}
		}
	}
}

// A dead host counts as online for some seconds.
func TestSourceOutlastsDeadOwner(t *testing.T) {
	log := playRandom(t, 0, "cluster tasks\nrun c on n1\nat n1 source.forward.before: kill n1\nmigrate c to n2; wait 40s; lose-host n2; wait 1s; boot n1").String()
	happen(t, log, "goes on from source:n1|n1: c runs")
}

// Restored masters find a migration from n1 to n2 that was never committed.
func TestRestoredMastersMakeUpNoCommit(t *testing.T) {
	const (
		run     = "run c on n1\n"
		replica = run + "replicate c to n2; wait 15s\nat n2 target.reserve.before: save-masters\n"
		copying = "at leader leader.switch.before: kill m1; "
		voting  = "at n2 target.journal.staged.after: kill m1; "
		move    = "\nmigrate c to n2; wait 3s; restore-masters; wait 30s; "
		stopped = "save-masters\n" + run + "stop c; wait 3s\n"
	)
	for name, tc := range map[string]struct{ script, events, never string }{
		"adopted in the copy":    {stopped + copying + "wait 0s" + move + "rescue c", "n1: c runs|restore-masters|n1: c runs", "n2: c runs"},
		"adopted after the vote": {stopped + voting + "wait 0s" + move + "rescue c", "n1: c runs|restore-masters|n1: c runs", "n2: c runs"},
		"a lost disk":            {replica + copying + "lose-disk n1" + move + "wait 0s", "n2: failed|goes on from replica:n2", "n2: done"},
		"a lost disk after the vote": {run + "save-masters\n" + voting + "lose-disk n1" + move + "wait 0s",
			"n2: failed|what it has received of c is kept|goes on from kept:n2", "n2: done"},
		"a lost host":                {replica + copying + "lose-host n1" + move + "take c from replica:n2", "is made from its replica", "cannot fail over"},
		"a lost host after the vote": {replica + voting + "lose-host n1" + move + "rescue c", "goes on from found:n2|n2: c runs", "is no more"},
		"a removed host after the vote": {run + "save-masters\n" + voting + "lose-host n1" + move + "remove n1; wait 20s",
			"n2: failed|what it has received of c is kept|goes on from kept:n2", "is no more"},
		"a busy replica": {replica + "at n2 target.discard.before: wait 50s\n" + copying + "lose-host n1" + move + "remove n1",
			"may have a replica copy on n2|is made from its replica", "is no more"},
		"a frozen source returns": {replica + "at n1 source.dump.after: kill m1 n1" + move + "take c from replica:n2; wait 10s; boot n1; wait 20s",
			"n2: failed|n2: c runs|boot n1|n1: its copy of c is kept", "n2: done"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := playRandom(t, 0, "cluster masters=1 tasks\n"+tc.script).String()
			if happen(t, log, tc.events); strings.Contains(log, tc.never) {
				t.Errorf("%q happens:\n%s", tc.never, log)
			}
		})
	}
}

// The masters are lost at each step of a migration from n1 to n2, and restored. The world requires that at most one copy runs, that no partial
// files count as a copy, and that commands get the container to run if a whole copy is left.
func TestRestoredAtEveryStep(t *testing.T) {
	const voted = 3 // the first step at which the target has everything
	steps := []string{"n2 target.reserve.after", "leader leader.switch.before", "n2 target.sync.before",
		"n2 target.journal.staged.after", "n2 target.journal.releasing.before", "n2 target.journal.running.before", "leader leader.done.after"}
	n := 0
	for i, step := range steps {
		for when, saved := range []string{"before the container", "before the migration", "in the migration"} {
			for _, source := range []string{"wait 0s", "lose-host n1", "lose-disk n1", "late-disk n1 40s"} {
				for _, replica := range []string{"wait 0s", "replicate c to n2; wait 15s"} {
					for _, mode := range []string{"auto", "restart", "postcopy"} {
						for _, target := range []string{"wait 0s", "crash n2 3s"} {
							if n++; !*everyCase && n%37 != 0 {
								continue
							}
							save := []string{"wait 0s", "wait 0s", "wait 0s"}
							save[when] = "save-masters"
							script := fmt.Sprintf("cluster masters=1 tasks\n%s\nrun c on n1\n%s\n%s\nat n2 target.reserve.before: %s\nat %s: kill m1; %s; %s\n"+
								"migrate c to n2 %s; wait 6s; restore-masters; wait 5s; rescue c", save[0], replica, save[1], save[2], step, target, source, mode)
							t.Run(strings.Join([]string{step, saved, source, replica, mode, target}, "/"), func(t *testing.T) {
								t.Parallel()
								log := playRandom(t, 0, script).String()
								_, point, _ := strings.Cut(step, " ")
								if happen(t, log, point+"|restore-masters"); strings.HasPrefix(source, "lose") && (i >= voted || replica != "wait 0s") {
									happen(t, log, "n2: c runs")
								}
							})
						}
					}
				}
			}
		}
	}
}

//go:build failpoints

package sim

import (
	"strings"
	"testing"
)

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

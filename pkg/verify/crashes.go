package verify

import (
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// crashNoted is how long a crash is worth a note when the container runs again.
const crashNoted = 24 * time.Hour

// crashes finds containers whose init has ended by itself.
func crashes(s *Snapshot, f found) {
	for c := range s.containers {
		r := c.Restarts
		if r.Ended == 0 {
			continue
		}
		one := cluster.Finding{Code: cluster.CodeCrashed, Object: title(*c), Do: fmt.Sprintf("'vzctl-cluster console %s' shows its init's output", c.CTID)}
		decide := fmt.Sprintf("; 'vzctl-cluster start %s' starts it, and 'vzctl-cluster stop %[1]s' leaves it stopped", c.CTID)
		switch {
		case c.NotRestarted():
			one.Code, one.Text, one.Since = cluster.CodeNotRestarted, "it should run, and is not restarted"+reason(c.Reason), c.Changed
			one.Do += decide
		case c.AwaitsRestart():
			one = cluster.Finding{Code: "restarting", Object: one.Object, Do: one.Do, Passing: true, Text: "it should run, and waits for its restart" + reason(c.Reason)}
			if c.Task.Open {
				one.Text += "; its " + c.Task.Title() + " has to end first"
			}
		case c.StoppedByCrash():
			one.Text, one.Since = fmt.Sprintf("it has crashed on %s, and stays stopped: %s", r.LastCrash.Node, r.LastCrash.How), r.LastCrash.At
			one.Do += decide + fmt.Sprintf(". With 'vzctl-cluster set %s --restart on-failure' the next crash restarts it", c.CTID)
		case c.Want == cluster.WantRunning && r.Crashes > 0 && s.Now.Sub(r.LastCrash.At) < crashNoted:
			one.Severity, one.Since = cluster.Note, r.LastCrash.At
			one.Text = fmt.Sprintf("it has crashed on %s, and was started again: %s", r.LastCrash.Node, r.LastCrash.How)
		default:
			continue
		}
		f(one)
	}
}

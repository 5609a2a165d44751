package restic

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestForgetByTheMastersOrder(t *testing.T) {
	eachVersion(t, func(b bench) {
		r, c := b.create(), ct
		write := func(w io.Writer) error { _, err := io.WriteString(w, "files"); return err }
		backUp := func() string {
			c.OpenTask(cluster.Task{}, time.Now())
			made, err := r.Backup(b.Context(), c, write)
			check(b.T, err)
			return made.ID
		}
		c.OpenTask(cluster.Task{}, time.Now())
		old := backup.ManifestOf(c)
		ahead := []string{"backup", "--stdin", "--stdin-filename", "ct101.tar", "--time", time.Now().AddDate(0, 0, 2).Format(time.DateTime), "--tag", "taken=" + c.Task.Began.UTC().Format(tagTime)}
		_, err := r.run(b.Context(), append(ahead, selector(c.CTID, c.Created)...), func(out io.Writer) error { // as agents of format 5 do
			w, err := backup.NewWriter(out, old, false)
			check(b.T, err)
			return w.Finish()
		})
		check(b.T, err)
		c.Spec.Volumes = []cluster.Volume{{Name: "data"}}
		withVolume := backUp()
		c.Spec.Volumes = nil
		latest := backUp()

		_, err = r.Forget(b.Context(), cluster.Expiry{CTID: c.CTID, Keep: cluster.Retention{Last: 1}, ResticID: latest})
		check(b.T, err)
		left, err := r.List(b.Context())
		check(b.T, err)
		slices.SortFunc(left, cluster.NewestBackupFirst)
		if !slices.EqualFunc(left, []string{latest, withVolume}, func(b cluster.StoredBackup, id string) bool { return strings.HasPrefix(b.ID, id) }) {
			b.Errorf("want %s and %s, and left are %+v", latest, withVolume, left)
		}
	})
}

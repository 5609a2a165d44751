package restic

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Every exclusion that is accepted comes back from the tags, whatever tag the operator has added.
func FuzzTags(f *testing.F) {
	f.Add("/a,b/ 100%2F;&=*", "0,30 2 * * *", "50%;")
	f.Add("[", "", "")
	f.Fuzz(func(t *testing.T, pattern, cron, foreign string) {
		paths, _ := cluster.ParseExclusions([]string{pattern})
		c := cluster.Container{CTID: "101", Name: "web", Created: time.Unix(1e9, 1234567), Task: cluster.Task{Began: time.Unix(2e9, 0), Exclude: paths},
			Backups: cluster.BackupSchedule{Repository: "r", Set: time.UnixMilli(1e12 + 1).UTC(), Schedule: cron, Policy: "pool/a", Exclude: paths, Keep: cluster.Retention{Last: 1, Hourly: 2, Daily: 3, Weekly: 4, Monthly: 5, Yearly: 6}}}
		c.Task.ID, c.Spec.Volumes = 7, []cluster.Volume{{Name: "a"}, {Name: "cache", NoBackup: true}, {Name: "b"}}
		c.Task.Ports, c.Backups.Skipped = &cluster.Ports{{Network: "edge", Protocol: "udp", Port: 53, TargetPort: 5353},
			{Network: "edge", Protocol: "tcp", Port: 80, LastPort: 89, TargetPort: 8080}}, cron == ""
		s := snapshot{ID: "0123abcd", Hostname: "ct101", Tags: strings.Split(selector(c.CTID, c.Created)[3]+","+strings.Join(tagsOf(c), ","), ",")}
		s.Tags = append(s.Tags, "own"+strings.ReplaceAll(foreign, "&", ""))
		b, ok := s.backup()
		if !reflect.DeepEqual(b.Ports, c.Task.Ports) || b.Task != 7 || !b.VolumesKnown || !slices.Equal(b.Volumes, []string{"a", "b"}) {
			t.Errorf("%q gives %+v", s.Tags, b)
		}
		if !ok || !b.Of(c) || b.Name != c.Name || !b.Taken.Equal(c.Task.Began) || !slices.Equal(b.Excluded, paths.List()) || !reflect.DeepEqual(b.Schedule, c.Backups) {
			t.Errorf("%q gives %+v", s.Tags, b)
		}
	})
}

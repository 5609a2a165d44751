package retention

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

type (
	backups = []cluster.StoredBackup
	policy  = cluster.Retention
)

var monday = time.Date(2029, 12, 31, 6, 0, 0, 0, time.UTC)

// every returns the backups a, b, c and so on, the oldest first.
func every(period time.Duration, n int) (all backups) {
	for i := range n {
		at := monday.Add(time.Duration(i) * period)
		all = append(all, cluster.StoredBackup{BackupRef: cluster.BackupRef{ID: string(rune('a' + i)), CTID: "101", Taken: at}, Task: uint64(at.UnixMilli()), VolumesKnown: true})
	}
	return all
}

func (v Verdict) String() string {
	text := strings.Join(v.Remove, "")
	for _, s := range v.Spared {
		text += fmt.Sprintf(" %s:%s", s.ID, s.Why)
	}
	return text
}

func TestOnlyASuccessorDisplaces(t *testing.T) {
	data, tmp, later, one := []string{"data"}, []string{"/tmp"}, monday.AddDate(1, 0, 0), policy{Last: 1}
	daily := func(set time.Time) cluster.BackupSchedule {
		return cluster.BackupSchedule{Schedule: "@daily", Set: set, Keep: one}
	}
	for name, tc := range map[string]struct {
		change func(b backups)
		want   string
	}{
		"alike":                     {func(backups) {}, "cba"},
		"a clock was ahead":         {func(b backups) { b[0].Taken = later }, "cba"},
		"a clock is behind":         {func(b backups) { b[3].Taken = time.Unix(0, 0) }, "cba"},
		"ahead in an old release":   {func(b backups) { b[0].Taken, b[0].Task = later, 0 }, "cb a:later"},
		"the expiry is out of date": {func(b backups) { b[2].ID, b[3].ID = "d", "e" }, " e:later"},
		"the latest is missing":     {func(b backups) { b[3].ID = "e" }, ""},
		"the CTID was another's":    {func(b backups) { b[0].Created = later }, "cb"},
		"a record names one":        {func(b backups) { b[1].ID = "pinned" }, "ca"},
		"the newer are partial":     {func(b backups) { b[2].Excluded, b[3].Excluded = tmp, tmp }, "ca b:files"},
		"the newer lack a volume":   {func(b backups) { b[0].Volumes, b[1].Volumes = data, data }, "ca b:files"},
		"the newer have more":       {func(b backups) { b[0].Excluded, b[3].Volumes = tmp, data }, "cba"},
		"only archives tell":        {func(b backups) { b[0].VolumesKnown, b[1].VolumesKnown, b[2].VolumesKnown = false, false, false }, "c b:files a:unread"},
		"a schedule was forgotten": {func(b backups) {
			b[1].Schedule, b[3].Schedule = cluster.BackupSchedule{Set: later, Keep: policy{Last: 2}}, cluster.BackupSchedule{Set: monday, Keep: one}
		}, "a b:schedule"},
		"and the latest is by hand": {func(b backups) {
			b[1].Schedule, b[3].Schedule = cluster.BackupSchedule{Set: later, Keep: policy{Last: 2}}, cluster.BackupSchedule{Set: monday, Keep: policy{Daily: 1}}
		}, "a b:schedule"},
		"a time without one was forgotten": {func(b backups) { b[3].Schedule = daily(monday) }, " c:schedule"},
		"it had none before":               {func(b backups) { b[3].Schedule = daily(b[3].Taken) }, "cba"},
		"a schedule was changed": {func(b backups) {
			b[1].Schedule, b[3].Schedule = cluster.BackupSchedule{Set: monday, Keep: policy{Last: 2}}, cluster.BackupSchedule{Set: later, Keep: one}
		}, "cba"},
	} {
		all := every(time.Hour, 4)
		tc.change(all)
		got := Judge(all, cluster.Expiry{CTID: "101", ResticID: "d", Keep: one}, []string{"pin", ""}, func(b *cluster.StoredBackup) {
			b.Volumes, b.VolumesKnown = map[string][]string{"b": data, "c": nil}[b.ID]
		})
		if got.String() != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestPeriods(t *testing.T) {
	const day = 24 * time.Hour
	for _, tc := range []struct {
		period        time.Duration
		keep          policy
		cron, removed string
	}{
		{time.Hour, policy{}, "", ""},
		{time.Hour / 2, policy{Hourly: 2}, "", "ecba"},
		{day / 2, policy{Daily: 3, Last: 2}, "", "ca"},
		{day / 2, policy{Daily: 4}, "", "ec"},
		{day / 2, policy{Daily: 3}, "CRON_TZ=Asia/Tokyo 0 3,15 * * *", "dba"},
		{3 * day, policy{Weekly: 3}, "", "dba"},
		{10 * day, policy{Monthly: 2, Yearly: 2}, "", "ecb"},
	} {
		all := every(tc.period, 6)
		all[5].Schedule.Schedule = tc.cron
		if got := Judge(all, cluster.Expiry{CTID: "101", ResticID: "f", Keep: tc.keep}, nil, nil); got.String() != tc.removed {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}

// Whatever the clocks, policies and late expiries, the newest state of each volume and path that was ever backed up stays.
func TestNewestOfEachFileStays(t *testing.T) {
	some, count := rapid.SliceOfN(rapid.SampledFrom([]string{"x", "y"}), 0, 2), rapid.Uint32Range(0, 2)
	rapid.Check(t, func(t *rapid.T) {
		var stored backups
		newest, all := map[string]string{}, every(time.Hour, 12)
		for i, b := range all {
			b.Taken, b.Volumes, b.Excluded = b.Taken.AddDate(0, 0, rapid.IntRange(-3, 3).Draw(t, "error")), some.Draw(t, "volumes"), some.Draw(t, "excluded")
			for _, volume := range append([]string{""}, b.Volumes...) {
				for _, path := range []string{"x", "y", "z"} {
					if !slices.Contains(b.Excluded, path) {
						newest[volume+"/"+path] = b.ID
					}
				}
			}
			stored = append(stored, b)
			e := cluster.Expiry{CTID: "101", ResticID: all[i-rapid.IntRange(0, i).Draw(t, "late")].ID, Keep: policy{Last: count.Draw(t, "last"), Daily: count.Draw(t, "daily")}}
			v := Judge(stored, e, nil, nil)
			stored = slices.DeleteFunc(stored, func(b cluster.StoredBackup) bool { return slices.Contains(v.Remove, b.ID) })
			for file, id := range newest {
				if slices.Contains(v.Remove, id) {
					t.Fatalf("%s had the newest %s", id, file)
				}
			}
		}
	})
}

package retention

import (
	"fmt"
	"strings"
	"time"
	_ "time/tzdata" // every node reads a zone in the same way

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// wanted marks the backups that a policy keeps: the last ones, and the newest of each of the last hours, days and so on that have one.
// While there are fewer such periods than the policy allows, the oldest backup stays too.
func wanted(newestFirst []cluster.StoredBackup, policy cluster.Retention) []bool {
	keep := make([]bool, len(newestFirst))
	for i := range keep {
		keep[i] = uint64(i) < uint64(policy.Last) || policy == cluster.Retention{}
	}
	zone := zoneOf(newestFirst[0].Schedule.Schedule)
	mark := func(count uint32, period func(time.Time) string) {
		seen := map[string]bool{}
		for i, b := range newestFirst {
			if p := period(b.Taken.In(zone)); count > 0 && (!seen[p] || i == len(keep)-1) {
				keep[i], seen[p] = true, true
				count--
			}
		}
	}
	for layout, count := range map[string]uint32{"2006-01-02 15": policy.Hourly, time.DateOnly: policy.Daily, "2006-01": policy.Monthly, "2006": policy.Yearly} {
		mark(count, func(t time.Time) string { return t.Format(layout) })
	}
	mark(policy.Weekly, func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) })
	return keep
}

// zoneOf returns the zone that a cron expression begins with, or UTC.
func zoneOf(expression string) *time.Location {
	for field := range strings.FieldsSeq(expression) {
		if _, name, ok := strings.Cut(field, "TZ="); ok && name != "Local" {
			if zone, err := time.LoadLocation(name); err == nil {
				return zone
			}
		}
	}
	return time.UTC
}

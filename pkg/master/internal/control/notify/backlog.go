package notify

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// backlogs are what single recipients of a target have yet to get, by address. The others do not wait for them.
type backlogs map[string]*backlog

type backlog struct {
	batch []cluster.Delivery
	pause time.Duration
	next  time.Time
}

func (all backlogs) add(now time.Time, recipients []string, batch []cluster.Delivery) {
	for _, to := range recipients {
		if all[to] == nil {
			all[to] = &backlog{pause: firstRetry, next: now.Add(firstRetry)}
		}
		joined := slices.Concat(all[to].batch, batch)
		all[to].batch = joined[max(0, len(joined)-maxBatch):]
	}
}

// retry sends those that are due, and tells whether it has given a notification up.
func (all backlogs) retry(now time.Time, send func(to string, batch []cluster.Delivery) error) (lost bool) {
	for to, b := range all {
		if now.Before(b.next) {
			continue
		}
		had := len(b.batch)
		b.batch = slices.DeleteFunc(b.batch, func(d cluster.Delivery) bool { return now.Sub(d.Queued) > giveUp })
		lost = lost || len(b.batch) < had
		if len(b.batch) == 0 || send(to, b.batch) == nil {
			delete(all, to)
		}
		b.pause = min(2*b.pause, lastRetry)
		b.next = now.Add(b.pause)
	}
	return lost
}

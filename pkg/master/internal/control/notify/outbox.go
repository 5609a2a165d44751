// Package notify tells webhooks and mail addresses what needs an operator's attention.
//
// A reconciler derives notifications from the records and stores a [cluster.Delivery] for each target; the [Sender] marks it done. A delivery
// stays for as long as its cause can be seen, so a new leader neither misses nor repeats one, but for a message that was on its way.
package notify

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// giveUp is how long a delivery is tried.
const giveUp = 24 * time.Hour

// calm is how long a condition that comes and goes is not told again.
func calm(topic cluster.Topic) time.Duration {
	if topic == cluster.TopicNodeOffline || topic == cluster.TopicContainerDown {
		return 5 * time.Minute
	}
	return time.Hour
}

// Outbox writes the deliveries.
type Outbox struct{ Leases session.Leases }

// Reconcile is a [reconcile.Func].
func (o Outbox) Reconcile(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	current := map[string]bool{}
	var all []cause
	if st.NotifyTargets().Len() > 0 {
		all, wake = causes(st, seen, now, o.Leases), now.Add(lookPeriod)
	}
	for t := range st.NotifyTargets().All() {
		topics := t.Subscribed()
		for _, c := range all {
			d := cluster.Delivery{Target: t.Name, Notification: c.Notification, Queued: now.UTC()}
			if !slices.Contains(topics, c.Topic) || c.Time.Before(t.Since) {
				continue
			}
			current[d.ID()] = true
			if was, ok := st.Deliveries().Get(d.ID()); c.quiet || ok && (c.lasting || was.Time.Equal(c.Time)) {
				continue
			}
			d.Time, d.Detail = d.Time.UTC(), record.ClipText(d.Detail)
			steps = append(steps, put(d))
		}
	}
	for d := range st.Deliveries().All() {
		switch _, wanted := st.NotifyTargets().Get(d.Target); {
		case wanted && d.Done && !d.Over && !current[d.ID()]:
			d.Over = true
			steps = append(steps, put(d))
		case !wanted || d.Over && now.Sub(d.Queued) >= calm(d.Topic):
			steps = append(steps, reconcile.Step{What: "end of notification " + d.ID(), Do: func(tx *store.Tx) (func(), error) {
				tx.Deliveries().Delete(d.ID())
				return nil, nil
			}})
		}
	}
	return steps, wake
}

func put(d cluster.Delivery) reconcile.Step {
	return reconcile.Step{What: "notification " + d.ID(), Do: func(tx *store.Tx) (func(), error) {
		tx.Deliveries().Put(d)
		return nil, nil
	}}
}

// Pending lists what a target has yet to be told, the oldest first.
func Pending(st *store.State, target string) []cluster.Delivery {
	return slices.SortedStableFunc(st.Deliveries().Where(func(d *cluster.Delivery) bool { return !d.Done && d.Target == target }),
		func(a, b cluster.Delivery) int { return a.Time.Compare(b.Time) })
}

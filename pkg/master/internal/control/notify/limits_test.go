package notify

import (
	"errors"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestLimitsOfABacklog(t *testing.T) {
	sentAfter := func(n int64, age time.Duration) error {
		now, all, sent := time.Now(), backlogs{}, 0
		for range n {
			all.add(now, []string{"ops@example.org"}, []cluster.Delivery{{Queued: now}})
		}
		all.retry(now.Add(age), func(_ string, batch []cluster.Delivery) error { sent += len(batch); return nil })
		if sent != int(n) {
			return errors.New("not all are sent")
		}
		return nil
	}
	limittest.Try(t, "notifications that wait for one recipient of mail", func(_ *testing.T, n int64) error { return sentAfter(n, time.Hour) })
	limittest.Try(t, "age of a notification that is tried again", func(_ *testing.T, n int64) error { return sentAfter(1, time.Duration(n)) })
}

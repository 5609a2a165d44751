package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

const (
	gather      = 2 * time.Second // what happens within it shares a message
	maxBatch    = 50              // notifications in a message: their records share a transaction
	sendTimeout = 15 * time.Second
	firstRetry  = 5 * time.Second // it doubles
	lastRetry   = 10 * time.Minute
)

// Sender delivers notifications.
type Sender struct {
	Store *store.Store
	Seal  identity.SealKey
}

// Run serves each target on its own, so that none holds up another, until the term ends.
func (s Sender) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	var served sync.Map
	for {
		st := s.Store.View()
		for t := range st.NotifyTargets().All() {
			if _, is := served.LoadOrStore(t.Name, true); !is {
				wg.Go(func() {
					defer served.Delete(t.Name)
					s.serve(ctx, t.Name)
				})
			}
		}
		if _, err := s.Store.Wait(ctx, st.Rev()); err != nil {
			return err
		}
	}
}

func (s Sender) serve(ctx context.Context, name string) {
	var pause time.Duration
	var failed time.Time
	var passing string // the target's error, if it is over once nothing is owed
	owed, recipients := backlogs{}, []string(nil)
	for wait.Sleep(ctx, gather) == nil {
		st := s.Store.View()
		t, ok := st.NotifyTargets().Get(name)
		if !ok {
			return
		}
		if t.LastError == "" { // it was set anew, or has passed a test
			pause = 0
		}
		if !slices.Equal(recipients, t.Mail.To) { // one may have been taken off
			owed, recipients, passing = backlogs{}, t.Mail.To, ""
		}
		lost := owed.retry(time.Now(), func(to string, batch []cluster.Delivery) error {
			one, m := t, s.message(batch)
			one.Mail.To = []string{to}
			return s.send(ctx, one, m)
		})
		if lost || passing != "" && len(owed) == 0 && s.clearError(ctx, name, passing) == nil {
			passing = ""
		}
		due := Pending(st, name)
		if len(due) == 0 || time.Since(failed) < pause {
			continue
		}
		batch := due[:min(len(due), maxBatch)]
		var some partial
		if err := s.deliver(ctx, t, batch); errors.As(err, &some) {
			owed.add(time.Now(), some.later, batch)
			if !some.never {
				passing = record.ClipText(err.Error())
			}
			slog.Warn("a recipient of notifications was refused", "target", name, "err", err)
		} else if err != nil && ctx.Err() == nil {
			failed, pause = time.Now(), min(max(2*pause, firstRetry), lastRetry)
			slog.Warn("notifications were not delivered", "target", name, "pending", len(due), "retry_in", pause, "err", err)
		}
	}
}

// clearError records a success, unless the target has got another error meanwhile.
func (s Sender) clearError(ctx context.Context, name, text string) error {
	_, err := s.Store.Update(ctx, func(tx *store.Tx) error {
		if t, _ := tx.NotifyTargets().Get(name); t.LastError == text {
			t.LastError, t.LastSuccess = "", time.Now().UTC()
			tx.NotifyTargets().Put(t)
		}
		return nil
	})
	return err
}

// Test sends one message, once.
func (s Sender) Test(ctx context.Context, t cluster.NotifyTarget) error {
	n := cluster.Notification{Topic: cluster.TopicTest, Object: "target/" + t.Name, Time: time.Now().UTC(), Title: "Test of the target " + t.Name}
	return s.deliver(ctx, t, []cluster.Delivery{{Target: t.Name, Notification: n}})
}

// deliver sends one message and records the outcome.
func (s Sender) deliver(ctx context.Context, t cluster.NotifyTarget, batch []cluster.Delivery) error {
	failure := s.send(ctx, t, s.message(batch))
	_, err := s.Store.Update(ctx, func(tx *store.Tx) error {
		for _, d := range batch {
			if is, ok := tx.Deliveries().Get(d.ID()); ok && is.Time.Equal(d.Time) && (failure == nil || errors.As(failure, new(partial)) || time.Since(d.Queued) > giveUp) {
				is.Done = true
				tx.Deliveries().Put(is)
			}
		}
		if is, _ := tx.NotifyTargets().Get(t.Name); is.Sealed == t.Sealed {
			if failure != nil {
				is.LastError = record.ClipText(failure.Error())
			} else {
				is.LastError, is.LastSuccess = "", time.Now().UTC()
			}
			tx.NotifyTargets().Put(is)
		}
		return nil
	})
	return cmp.Or(failure, err)
}

// send returns an error that is fit to be shown.
func (s Sender) send(ctx context.Context, t cluster.NotifyTarget, m message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	hidden, err := openSecrets(s.Seal, t)
	switch {
	case err != nil:
		return fmt.Errorf("its secrets cannot be read (%w); set the target again", err)
	case t.Webhook != "":
		err = post(ctx, hidden, m)
	default:
		err = sendMail(ctx, t.Mail, hidden.Password, m)
	}
	if err != nil && !errors.As(err, new(partial)) {
		return errors.New(record.ClipText(err.Error()))
	}
	return err
}

// message is the body of a webhook's request.
type message struct {
	Cluster string `json:"cluster"`
	// Text has the titles, one on a line. Chat servers read markup in it, so details stay out.
	Text          string                 `json:"text"`
	Notifications []cluster.Notification `json:"notifications"`
}

func (s Sender) message(batch []cluster.Delivery) message {
	meta, _ := s.Store.View().Meta()
	return messageOf(meta.ClusterID, batch)
}

func messageOf(clusterID string, batch []cluster.Delivery) message {
	m := message{Cluster: clusterID}
	var titles []string
	for _, d := range batch {
		m.Notifications, titles = append(m.Notifications, d.Notification), append(titles, d.Title)
	}
	m.Text = strings.Join(titles, "\n")
	return m
}

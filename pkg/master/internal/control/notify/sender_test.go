package notify

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/memlog"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestErrorEndsWhenEveryRecipientHasCaughtUp(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	box, refuse, to := make(inbox, 9), &sync.Map{}, make(chan string, 9)
	refuse.Store("gone@example.org", 550)
	refuse.Store("late@example.org", 451)
	srv := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) { return strict{box, c, refuse, to}, nil }))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	go srv.Serve(l)
	defer srv.Close()

	s, led := Sender{Store: store.New(memlog.New(1).Member(0)), Seal: identity.SealKey{1}}, make(chan struct{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go s.Store.Run(ctx)
	go s.Store.Lead(ctx, func(ctx context.Context, _ uint64) error { close(led); return s.Run(ctx) })
	<-led
	st, err := s.Store.Update(ctx, func(tx *store.Tx) error {
		for name, first := range map[string]string{"whole": "dev@example.org", "lacking": "gone@example.org"} {
			target, err := NewTarget(s.Seal, &vzpb.SetNotifyTargetRequest{Name: name, SmtpServer: l.Addr().String(), SmtpTls: noTLS,
				MailFrom: "vz@example.org", MailTo: []string{first, "ops@example.org", "late@example.org"}})
			if err != nil {
				return err
			}
			tx.NotifyTargets().Put(target)
			tx.Deliveries().Put(cluster.Delivery{Target: name, Queued: time.Now(), Notification: cluster.Notification{Topic: cluster.TopicTest, Object: "x"}})
		}
		return nil
	})
	must(err)
	failed := func(name string) bool { target, _ := st.NotifyTargets().Get(name); return target.LastError != "" }
	for !failed("whole") || !failed("lacking") {
		st, err = s.Store.Wait(ctx, st.Rev())
		must(err)
	}
	refuse.Delete("late@example.org")
	for failed("whole") {
		st, err = s.Store.Wait(ctx, st.Rev())
		must(err)
	}
	time.Sleep(gather)
	if st = s.Store.View(); !failed("lacking") {
		t.Error("the recipient who was refused for good is forgotten")
	}
}

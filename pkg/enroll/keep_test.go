package enroll

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// masters renew certificates, unless they are down.
type masters struct {
	vzpb.JoinClient
	ca      *identity.Authority
	down    bool
	renewed int
}

func (m *masters) Renew(_ context.Context, r *vzpb.RenewRequest, _ ...grpc.CallOption) (*vzpb.EnrollResponse, error) {
	if m.down {
		return nil, errors.New("no answer")
	}
	chain, err := m.ca.Sign(r.Csr, identity.Grant{Kind: identity.Node, Name: "n1", Enrolment: 7}, time.Now())
	if err != nil {
		return nil, err
	}
	m.renewed++
	certs := string(chain)
	return &vzpb.EnrollResponse{Certificates: certs, Trust: m.ca.PEM()}, nil
}

// A certificate is renewed when two thirds of its life are over, and as soon as possible when nobody could do that then. A year on, the host is
// still who it was.
func TestKeep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, err := identity.NewAuthority("c1", nil, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		id, err := ca.Issue(identity.Grant{Kind: identity.Node, Name: "n1", Enrolment: 7}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		m := &masters{ca: ca}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			ended <- Keep(ctx, id, func() []string { return []string{"m1"} }, func(string) (vzpb.JoinClient, func(), error) { return m, func() {}, nil })
		}()
		const day = 24 * time.Hour
		wait := func(d time.Duration, renewed int, what string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if m.renewed != renewed {
				t.Errorf("%s: renewed %d times, want %d", what, m.renewed, renewed)
			}
		}
		wait(19*day, 0, "after 19 days")
		wait(2*day, 1, "after 21 days")
		m.down = true
		wait(25*day, 1, "while the masters are away")
		if !id.Late() {
			t.Error("nobody is told that the certificate is about to end")
		}
		m.down = false
		wait(10*time.Minute, 2, "when they are back")
		for range 365 {
			time.Sleep(day)
			if time.Now().After(id.Expires()) {
				t.Fatal("the certificate has ended")
			}
		}
		if m.renewed < 18 || m.renewed > 20 {
			t.Errorf("renewed %d times in a good year", m.renewed)
		}
		if id.Self().Enrolment() != 7 {
			t.Errorf("enrolment %d", id.Self().Enrolment())
		}
		cancel()
		<-ended
	})
}

// Any master renews, so one that lags behind a rotation answers with the former authority. The host keeps trusting the new one, and asks again soon.
func TestKeepWithALaggingMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		former, err1 := identity.NewAuthority("c1", nil, time.Now())
		next, err2 := identity.NewAuthority("c1", former, time.Now())
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		id, err := former.Issue(identity.Grant{Kind: identity.Node, Name: "n1", Enrolment: 7}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if err := id.Trust([]byte(former.PEM() + next.PEM())); err != nil {
			t.Fatal(err)
		}
		id.Signer(next.ID())
		m := &masters{ca: former}
		go func() {
			_ = Keep(t.Context(), id, func() []string { return []string{"m1"} }, func(string) (vzpb.JoinClient, func(), error) { return m, func() {}, nil })
		}()
		synctest.Wait()
		if m.renewed == 0 || !strings.Contains(string(id.Authorities()), next.PEM()) {
			t.Errorf("after %d answers of the lagging master the new authority is not trusted", m.renewed)
		}
		m.ca = next
		time.Sleep(10 * time.Second)
		if got := id.Info().Authority; got != next.ID() {
			t.Errorf("the certificate is of %s, want %s", got, next.ID())
		}
	})
}

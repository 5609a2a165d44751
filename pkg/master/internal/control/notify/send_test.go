package notify

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	secret   = "s3cret"
	userText = "\"}] <!channel> ü\r\n.\r\nBcc: x@example.org"
)

func sendTo(t *testing.T, r *vzpb.SetNotifyTargetRequest) error {
	t.Helper()
	r.Name = "ops"
	target, err := NewTarget(identity.SealKey{1}, r)
	if err == nil {
		n := cluster.Notification{Title: "Backup failed", Detail: userText}
		err = Sender{Seal: identity.SealKey{1}}.send(t.Context(), target, messageOf("c1", []cluster.Delivery{{Notification: n}}))
	}
	if shown := fmt.Sprint(target, err); strings.Contains(shown, secret) {
		t.Errorf("the secret is shown: %s", shown)
	}
	return err
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

func TestWebhook(t *testing.T) {
	got := make(chan message, 2)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m message
		switch {
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/"+secret, http.StatusTemporaryRedirect)
		case r.Header.Get("X-Key") != secret || json.NewDecoder(r.Body).Decode(&m) != nil:
			http.Error(w, r.URL.Path, http.StatusForbidden)
		default:
			got <- m
		}
	}))
	defer srv.Close()
	hook := func(path string, headers ...string) error {
		return sendTo(t, &vzpb.SetNotifyTargetRequest{Url: srv.URL + path, Headers: headers})
	}
	if err := hook("/"+secret, "X-Key: "+secret); err != nil {
		t.Fatal(err)
	}
	if m := <-got; m.Text != "Backup failed" || m.Notifications[0].Detail != userText {
		t.Errorf("%+v", m)
	}
	wantError(t, hook("/"+secret), "403")
	wantError(t, hook("/moved", "X-Key: "+secret), "307")
	wantError(t, hook("/%zz"+secret), "URL cannot be read")
	wantError(t, hook("/", "X-Key: "+secret+"\r\nOther: x"), "header 1")
	srv.Close()
	wantError(t, hook("/"+secret), "refused")
}

// inbox is a session of a mail server.
type inbox chan []byte

func (inbox) Reset()                               {}
func (inbox) Logout() error                        { return nil }
func (inbox) Mail(string, *smtp.MailOptions) error { return nil }
func (inbox) Rcpt(string, *smtp.RcptOptions) error { return nil }
func (inbox) AuthMechanisms() []string             { return []string{sasl.Plain} }

func (inbox) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, _, password string) error {
		if password != secret {
			return errors.New("not " + password)
		}
		return nil
	}), nil
}

func (in inbox) Data(r io.Reader) error {
	raw, err := io.ReadAll(r)
	in <- raw
	return err
}

// trustedTLS returns a certificate for the loopback address, and makes it one of this process's roots.
func trustedTLS(t *testing.T) *tls.Config {
	srv := httptest.NewTLSServer(nil)
	defer srv.Close()
	file := filepath.Join(t.TempDir(), "roots.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", file)
	return &tls.Config{Certificates: srv.TLS.Certificates}
}

func TestMail(t *testing.T) {
	config := trustedTLS(t)
	for mode := range smtpPorts {
		t.Run(mode, func(t *testing.T) {
			in := make(inbox, 2)
			srv := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return in, nil }))
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			r := &vzpb.SetNotifyTargetRequest{MailFrom: "vz@example.org", MailTo: []string{"ops@example.org"}, SmtpServer: l.Addr().String(), SmtpTls: mode}
			if mode != noTLS {
				srv.TLSConfig, r.SmtpUser, r.SmtpPassword = config, "vz", secret
			}
			if mode == implicitTLS {
				l = tls.NewListener(l, config)
			}
			go srv.Serve(l)
			defer srv.Close()
			if err := sendTo(t, r); err != nil {
				t.Fatal(err)
			}
			m, err := mail.ReadMessage(bytes.NewReader(<-in))
			if err != nil {
				t.Fatal(err)
			}
			if body, _ := io.ReadAll(quotedprintable.NewReader(m.Body)); m.Header.Get("Subject") != "[vzcluster] Backup failed" || !bytes.Contains(body, []byte(userText)) {
				t.Errorf("%v\n%s", m.Header, body)
			}
			if r.SmtpUser, r.SmtpPassword = "vz", secret+"2"; mode == noTLS {
				wantError(t, sendTo(t, r), "plain text")
				r.SmtpTls = startTLS
				wantError(t, sendTo(t, r), "STARTTLS")
			} else {
				wantError(t, sendTo(t, r), "check the user")
			}
			r.MailTo[0] += "\r\nBcc: x@example.org"
			wantError(t, sendTo(t, r), "give one such as")
		})
	}
}

// strict is a mail server that wants a full name in the greeting, and refuses some recipients.
type strict struct {
	inbox
	conn   *smtp.Conn
	refuse *sync.Map
	to     chan string
}

func (s strict) Rcpt(to string, _ *smtp.RcptOptions) error {
	if code, ok := s.refuse.Load(to); ok {
		return &smtp.SMTPError{Code: code.(int), Message: "no"}
	} else if !strings.Contains(s.conn.Hostname(), ".") {
		return &smtp.SMTPError{Code: 504, Message: "need a fully qualified name"}
	}
	s.to <- to
	return nil
}

func TestOneRecipientSilencesNoOther(t *testing.T) {
	s := strict{inbox: make(inbox, 9), refuse: &sync.Map{}, to: make(chan string, 9)}
	s.refuse.Store("gone@example.org", 550)
	s.refuse.Store("late@example.org", 451)
	srv := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) { return strict{s.inbox, c, s.refuse, s.to}, nil }))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go srv.Serve(l)
	defer srv.Close()
	settings := cluster.MailSettings{TLS: noTLS, Server: l.Addr().String(), From: "vz@example.org", To: []string{"gone@example.org", "ops@example.org", "late@example.org"}}
	var some partial
	err = sendMail(t.Context(), settings, "", messageOf("c1", []cluster.Delivery{{}}))
	if !errors.As(err, &some) || len(some.later) != 1 || len(s.inbox) != 1 || len(s.to) != 1 || <-s.to != "ops@example.org" {
		t.Fatalf("%d messages: %v", len(s.inbox), err)
	}
	wantError(t, err, "<gone@example.org> with 550")

	now, owed := time.Now(), backlogs{}
	owed.add(now, some.later, []cluster.Delivery{{Queued: now}})
	for i, want := range []int{0, 1, 0} {
		now = now.Add(lastRetry)
		owed.retry(now, func(to string, batch []cluster.Delivery) error {
			settings.To = []string{to}
			return sendMail(t.Context(), settings, "", messageOf("c1", batch))
		})
		if len(s.to) != want || want > 0 && <-s.to != "late@example.org" {
			t.Errorf("attempt %d: %d messages, want %d", i, len(s.to), want)
		}
		s.refuse.Delete("late@example.org")
	}
}

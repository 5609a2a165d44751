package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The ways to encrypt SMTP.
const (
	startTLS    = "starttls"
	implicitTLS = "tls"
	noTLS       = "none"
)

var smtpPorts = map[string]string{startTLS: "587", implicitTLS: "465", noTLS: "25"}

func mailSettings(r *vzpb.SetNotifyTargetRequest) (cluster.MailSettings, error) {
	s := cluster.MailSettings{TLS: cmp.Or(r.SmtpTls, startTLS), User: r.SmtpUser, From: r.MailFrom, To: r.MailTo}
	u, err := url.Parse("//" + r.SmtpServer)
	switch {
	case smtpPorts[s.TLS] == "":
		return s, rpcerr.Invalid("smtp-tls", s.TLS, "unknown", "use starttls, tls or none")
	case err != nil || u.Host != r.SmtpServer || u.Hostname() == "":
		return s, invalid("the mail server is missing or cannot be read; give HOST or HOST:PORT")
	case len(s.To) == 0 || s.From == "":
		return s, invalid("mail needs a sender and a recipient; give --mail-from and --mail-to")
	case (s.User == "") != (r.SmtpPassword == ""):
		return s, invalid("a login at the mail server needs a user and a password; give both or neither")
	case s.User != "" && s.TLS == noTLS:
		return s, invalid("the password would travel in plain text; use starttls or tls")
	}
	s.Server = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), smtpPorts[s.TLS]))
	if _, err := mailClient(s, r.SmtpPassword); err != nil {
		return s, rpcerr.Invalid("smtp", r.SmtpServer, err.Error(), "give HOST or HOST:PORT")
	}
	if _, err := addressed(s); err != nil {
		return s, invalid(record.ClipText(err.Error()) + "; give one such as ops@example.org")
	}
	return s, nil
}

func mailClient(s cluster.MailSettings, password string, options ...mail.Option) (*mail.Client, error) {
	host, digits, err := net.SplitHostPort(s.Server)
	if err != nil {
		return nil, err
	}
	port, _ := strconv.Atoi(digits) // the option refuses 0
	options = append(options, mail.WithPort(port))
	login := mail.SMTPAuthAutoDiscover
	switch s.TLS {
	case implicitTLS:
		options = append(options, mail.WithSSL())
		login = mail.SMTPAuthPlain // the library takes a connection that it has not dialled for unencrypted, and would not choose it
	case noTLS:
		options = append(options, mail.WithTLSPolicy(mail.NoTLS))
	default:
		options = append(options, mail.WithTLSPolicy(mail.TLSMandatory))
	}
	if s.User != "" {
		options = append(options, mail.WithSMTPAuth(login), mail.WithUsername(s.User), mail.WithPassword(password))
	}
	return mail.NewClient(host, options...)
}

func addressed(s cluster.MailSettings) (*mail.Msg, error) {
	out := mail.NewMsg()
	return out, cmp.Or(out.From(s.From), out.To(s.To...))
}

func compose(s cluster.MailSettings, m message) (*mail.Msg, error) {
	out, err := addressed(s)
	subject := "[vzcluster] " + m.Notifications[0].Title
	if more := len(m.Notifications) - 1; more > 0 {
		subject += fmt.Sprintf(", and %d more", more)
	}
	var body strings.Builder
	for _, n := range m.Notifications {
		fmt.Fprintf(&body, "%s\n\n", strings.TrimSpace(n.Time.Format(time.RFC3339)+"  "+n.Title+"\n  "+n.Detail))
	}
	out.Subject(subject)
	out.SetGenHeader("Auto-Submitted", "auto-generated")
	out.SetBodyString(mail.TypeTextPlain, body.String()+"Cluster "+m.Cluster+"\n")
	return out, err
}

// greeting is this host's name if it is fully qualified, and else its address: servers may refuse any other (RFC 5321, 4.1.4).
func greeting(conn net.Conn) string {
	if name, _ := os.Hostname(); strings.Contains(name, ".") {
		return name
	}
	ip := conn.LocalAddr().(*net.TCPAddr).IP
	if ip.To4() == nil {
		return "[IPv6:" + ip.String() + "]"
	}
	return "[" + ip.String() + "]"
}

// partial is the error of a message that some recipients have got.
type partial struct {
	error
	later []string // those whom the server has refused for now
	never bool     // it has refused others for good
}

// transmit sends to the recipients whom the server takes. The library would send to none if one is refused.
func transmit(session *smtp.Client, out *mail.Msg) error {
	from, err := out.GetSender(false)
	if err == nil {
		err = session.Mail(from)
	}
	if err != nil {
		return err
	}
	all, err := out.GetRecipients()
	if err != nil {
		return err
	}
	var refused, later []string
	for _, to := range all {
		err := session.Rcpt(to)
		if reply, ok := errors.AsType[*textproto.Error](err); ok {
			if refused = append(refused, fmt.Sprintf("%s with %d", to, reply.Code)); reply.Code < 500 {
				later = append(later, to)
			}
		} else if err != nil {
			return err
		}
	}
	why := errors.New("the server refused " + strings.Join(refused, ", "))
	if len(refused) == len(all) {
		return why
	}
	body, err := session.Data()
	if err == nil {
		_, err = out.WriteTo(body)
	}
	if err == nil {
		err = body.Close()
	}
	if err != nil || len(refused) == 0 {
		return err
	}
	return partial{fmt.Errorf("%w; the others got the message", why), later, len(later) < len(refused)}
}

func sendMail(ctx context.Context, s cluster.MailSettings, password string, m message) error {
	out, err := compose(s, m)
	if err != nil {
		return err
	}
	dial := new(net.Dialer).DialContext
	if s.TLS == implicitTLS {
		dial = new(tls.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", s.Server)
	if err != nil {
		return cmp.Or(connectionError(ctx, err), err)
	}
	defer conn.Close()
	// The library gives its context only to the dial. This connection ends with ctx, and so with the leader's term.
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	client, err := mailClient(s, password, mail.WithHELO(greeting(conn)),
		mail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }))
	if err != nil {
		return err
	}
	session, err := client.DialToSMTPClientWithContext(ctx)
	if err == nil {
		err = transmit(session, out)
		_ = session.Quit() // what was accepted stays so
	}
	if err == nil {
		return nil
	}
	if reply, ok := errors.AsType[*textproto.Error](err); ok && password != "" { // its text may repeat the password, in any encoding
		return fmt.Errorf("the server answered %d; check the user and the password", reply.Code)
	}
	return cmp.Or(connectionError(ctx, err), err)
}

package identity

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/credentials"

	"github.com/vzcluster/vzcluster/pkg/internal/slots"
)

// acceptPause is how long a listener that can't accept waits before it tries again.
const acceptPause = 100 * time.Millisecond

// access is who a server lets in.
type access struct {
	kinds     []Kind
	anonymous bool // also somebody without a certificate, who can then only call what needs none
}

// serverConfig is made for each handshake, so that a renewed certificate and other authorities count at once.
func (i *Identity) serverConfig(a access) *tls.Config {
	m := i.current.Load()
	conf := &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{m.cert},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    m.pool,
		Time:         i.now,
		// A resumed session would get around what was revoked since.
		SessionTicketsDisabled: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 {
				return nil // allowed, or it had not come here
			}
			p, err := i.verify(s)
			if a.anonymous && errors.As(err, new(*RevokedError)) {
				return nil // he is told at his first call
			}
			if err != nil {
				return err
			}
			if !slices.Contains(a.kinds, p.Kind) {
				return fmt.Errorf("%s may not connect here", p)
			}
			return nil
		},
	}
	if a.anonymous {
		conf.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return conf
}

// clientConfig demands that the server has the name.
func (i *Identity) clientConfig(serverName string) *tls.Config {
	m := i.current.Load()
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// Always this one, also when the server names other authorities than its own: it may not have heard of a new one yet.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &m.cert, nil },
		RootCAs:              m.pool,
		ServerName:           serverName,
		Time:                 i.now,
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := i.verify(s)
			return err
		},
	}
}

// verify is what is asked of a certificate beyond what crypto/tls has checked: that it is one of this cluster and not revoked.
func (i *Identity) verify(s tls.ConnectionState) (Peer, error) {
	p, err := PeerOf(s.PeerCertificates[0])
	if err != nil {
		return p, err
	}
	if self := i.Self(); p.Cluster != self.Cluster {
		return p, fmt.Errorf("%s is of another cluster (%.8s, not %.8s)", p, p.Cluster, self.Cluster)
	}
	i.guard.mu.Lock()
	defer i.guard.mu.Unlock()
	return p, i.guard.refused(p)
}

// Server are the credentials of a gRPC server that lets in those of the given kinds. No kinds: whoever the cluster knows, and also somebody without a
// certificate; the server must then look at the peer of each call.
func (i *Identity) Server(kinds ...Kind) credentials.TransportCredentials {
	a := access{kinds: kinds}
	if len(kinds) == 0 {
		a = access{[]Kind{Master, Node, User}, true}
	}
	return serverCredentials{i, a}
}

// Client are the credentials of a connection to the server with a name: AnyMaster, AnyNode, or a ServerName.
func (i *Identity) Client(serverName string) credentials.TransportCredentials {
	return clientCredentials{i, serverName}
}

type serverCredentials struct {
	i *Identity
	a access
}

// ServerHandshake implements credentials.TransportCredentials.
func (c serverCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return c.handshake(raw, c.i.serverConfig(c.a))
}

func (c serverCredentials) handshake(raw net.Conn, conf *tls.Config) (net.Conn, credentials.AuthInfo, error) {
	slot, ok := c.i.guard.handshakes.Admit(raw, slots.Strangers)
	if !ok {
		return nil, nil, errNoSlot
	}
	defer slot.Release()
	conn, info, err := credentials.NewTLS(conf).ServerHandshake(slot)
	if err != nil {
		return nil, nil, err
	}
	auth, err := shown(info)
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	if auth.Peer != nil && c.i.Revoked(*auth.Peer) {
		auth.Refused, auth.Peer = &RevokedError{*auth.Peer}, nil
	}
	kept, err := c.i.guard.keep(conn, auth.Peer, false)
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return kept, auth, nil
}

// shown reads who a verified connection is to.
func shown(info credentials.AuthInfo) (AuthInfo, error) {
	t, ok := info.(credentials.TLSInfo)
	if !ok {
		return AuthInfo{}, fmt.Errorf("not TLS but %s", info.AuthType())
	}
	out := AuthInfo{TLSInfo: t}
	if len(t.State.PeerCertificates) == 0 {
		return out, nil
	}
	p, err := PeerOf(t.State.PeerCertificates[0])
	out.Peer = &p
	return out, err
}

// ClientHandshake implements credentials.TransportCredentials.
func (serverCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("these credentials are a server's")
}

// Info implements credentials.TransportCredentials.
func (serverCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (c serverCredentials) Clone() credentials.TransportCredentials { return c }

// OverrideServerName implements credentials.TransportCredentials.
func (serverCredentials) OverrideServerName(string) error {
	return errors.New("these credentials are a server's")
}

type clientCredentials struct {
	i    *Identity
	name string
}

// ClientHandshake implements credentials.TransportCredentials.
func (c clientCredentials) ClientHandshake(ctx context.Context, _ string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := credentials.NewTLS(c.i.clientConfig(c.name)).ClientHandshake(ctx, c.name, raw)
	if err != nil {
		return nil, nil, err
	}
	auth, err := shown(info)
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	kept, err := c.i.guard.keep(conn, auth.Peer, true)
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return kept, auth, nil
}

// ServerHandshake implements credentials.TransportCredentials.
func (clientCredentials) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("these credentials are a client's")
}

// Info implements credentials.TransportCredentials.
func (c clientCredentials) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (c clientCredentials) Clone() credentials.TransportCredentials { return c }

// OverrideServerName implements credentials.TransportCredentials.
func (clientCredentials) OverrideServerName(string) error {
	return errors.New("the name that a server must have is part of these credentials")
}

// Listener lets in those of the given kinds only, for protocols that are not gRPC. Handshakes are made beside each other, so that nobody who
// dawdles keeps the others out.
type Listener struct {
	net.Listener
	i     *Identity
	a     access
	conns chan net.Conn
	done  chan struct{}
	err   error // why Accept of the listener below ended; set before done is closed

	refusals rate.Sometimes // are logged: anybody can cause them
}

// Listen puts TLS on lis.
func (i *Identity) Listen(lis net.Listener, kinds ...Kind) *Listener {
	l := &Listener{Listener: lis, i: i, a: access{kinds: kinds}, conns: make(chan net.Conn), done: make(chan struct{}),
		refusals: rate.Sometimes{First: 20, Interval: 10 * time.Second}}
	go l.run()
	return l
}

func (l *Listener) run() {
	defer close(l.done)
	for {
		raw, err := l.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			l.err = err
			return
		}
		if err != nil {
			slog.Warn("accept", "address", l.Addr(), "err", err)
			time.Sleep(acceptPause) // out of descriptors, say: it may pass
			continue
		}
		go l.handshake(raw)
	}
}

func (l *Listener) handshake(raw net.Conn) {
	conn, err := l.secure(raw)
	if err != nil {
		raw.Close()
		l.refusals.Do(func() { slog.Warn("connection refused", "from", raw.RemoteAddr(), "err", err) })
		return
	}
	select {
	case l.conns <- conn:
	case <-l.done:
		conn.Close()
	}
}

func (l *Listener) secure(raw net.Conn) (net.Conn, error) {
	slot, ok := l.i.guard.handshakes.Admit(raw, slots.Strangers)
	if !ok {
		return nil, errNoSlot
	}
	defer slot.Release()
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	conn := tls.Server(slot, l.i.serverConfig(l.a))
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	p, err := PeerOf(conn.ConnectionState().PeerCertificates[0])
	if err != nil {
		return nil, err
	}
	return l.i.guard.keep(conn, &p, false)
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, l.err
	}
}

// Dial connects to a Listener at addr whose owner has the name.
func (i *Identity) Dial(addr, serverName string, timeout time.Duration) (net.Conn, error) {
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: timeout}, Config: i.clientConfig(serverName)}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return d.DialContext(ctx, "tcp", addr)
}

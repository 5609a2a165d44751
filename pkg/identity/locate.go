package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/credentials"
)

// Whoever knows one address of a cluster finds its masters by it: a master is there, or a node, which tells where they are.
//
//	somebody --- TLS 1.3, to node.vzcluster, ALPN "vzcluster-masters" ---> node
//	somebody <--- ["192.0.2.11:7700", ...] and the end ------------------- node
//
// He may be about to join, so he needs no certificate. That is why this is not a method of the node's service: nothing that he sends after
// the handshake is read. What he is told is where to try, and no more: at each address the certificate says whether a master is there.
const locateProtocol = "vzcluster-masters"

// Bounds of what a node tells: more masters than a cluster has, with the longest host names.
const (
	maxTold      = 16
	maxToldBytes = maxTold * 300
)

// NodeServer are the credentials of an agent's server. It lets in masters and nodes, and tells everybody who asks by [Locate] where the masters are.
func (i *Identity) NodeServer(masters func() []string) credentials.TransportCredentials {
	return guideCredentials{serverCredentials{i, access{kinds: []Kind{Master, Node}}}, masters}
}

// guideCredentials answer Locate, and are serverCredentials for everybody else.
type guideCredentials struct {
	serverCredentials
	masters func() []string
}

// Clone implements credentials.TransportCredentials.
func (c guideCredentials) Clone() credentials.TransportCredentials { return c }

// ServerHandshake implements credentials.TransportCredentials. A connection that was answered is no business of gRPC's any more.
func (c guideCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	asks := false
	conf := c.i.serverConfig(c.a)
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if asks = slices.Equal(hello.SupportedProtos, []string{locateProtocol}); !asks {
			return nil, nil
		}
		open := conf.Clone()
		open.GetConfigForClient, open.ClientAuth, open.NextProtos = nil, tls.NoClientCert, []string{locateProtocol}
		return open, nil
	}
	conn, auth, err := c.handshake(raw, conf)
	if err != nil || !asks {
		return conn, auth, err
	}
	masters := c.masters()
	b, err := json.Marshal(masters[:min(len(masters), maxTold)])
	if err == nil {
		_, err = conn.Write(b) // gRPC has set the connection's deadline
	}
	if err != nil {
		slog.Info("no master addresses were given", "to", raw.RemoteAddr(), "err", err)
	}
	conn.Close()
	return nil, nil, credentials.ErrConnDispatched
}

// Locate asks the node at addr where the masters are. The node must have a certificate of one of the authorities (PEM) in trust.
func Locate(ctx context.Context, addr string, trust []byte) ([]string, error) {
	roots, err := parseCertificates(trust)
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool(), ServerName: AnyNode, NextProtos: []string{locateProtocol}}
	for _, root := range roots {
		conf.RootCAs.AddCert(root)
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := dial(ctx, addr, conf)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	b, err := io.ReadAll(io.LimitReader(conn, maxToldBytes))
	if err != nil {
		return nil, fmt.Errorf("%s: where the masters are: %w", addr, err)
	}
	var told []string
	if err := json.Unmarshal(b, &told); err != nil {
		return nil, fmt.Errorf("%s: where the masters are: %w", addr, err)
	}
	told = slices.DeleteFunc(told, func(a string) bool {
		_, _, err := net.SplitHostPort(a)
		return err != nil || strings.ContainsFunc(a, func(r rune) bool { return r <= ' ' || r > '~' })
	})
	return told[:min(len(told), maxTold)], nil
}

// NoMaster tells whether a connection failed because somebody else of the cluster than a master is at its address. gRPC hands on no more of
// an error than its text.
func NoMaster(err error) bool { return err != nil && strings.Contains(err.Error(), ", not "+AnyMaster) }

// Guide keeps the addresses at which masters are looked for. Any of those that were given may be a node's.
type Guide struct {
	given []string

	mu    sync.Mutex
	found string   // where a master was last
	told  []string // by the node that was asked last
}

// NewGuide begins with the addresses that were given.
func NewGuide(given []string) *Guide { return &Guide{given: given} }

// Masters lists the addresses to try, the best one first.
func (g *Guide) Masters() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var out []string
	for _, a := range slices.Concat([]string{g.found}, g.given, g.told) {
		if a != "" && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// Found notes where a master is.
func (g *Guide) Found(addr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.found = addr
}

// Follow is told that a master was looked for at addr, and what came of it. If a node is there, it is asked; true: it knew addresses that are new.
func (g *Guide) Follow(ctx context.Context, addr string, err error, trust []byte) bool {
	if !NoMaster(err) {
		return false
	}
	told, err := Locate(ctx, addr, trust)
	if err != nil {
		slog.Info("a node does not tell where the masters are", "node", addr, "err", err)
		return false
	}
	known := g.Masters()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.told = told
	return slices.ContainsFunc(told, func(a string) bool { return !slices.Contains(known, a) })
}

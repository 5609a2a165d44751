package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"

	"google.golang.org/grpc/credentials"
)

// Discover asks the master or node at addr for the authority that a join token pins, and returns it in PEM. Nothing is told to the server: the
// handshake fails, as it must with an authority that is not known yet, and leaves behind the certificates that it failed on. Among them the pin finds
// the right one; by that the next connection is verified as every other.
func Discover(ctx context.Context, addr string, pin Pin) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := dial(ctx, addr, &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: x509.NewCertPool(), ServerName: AnyMaster, NextProtos: []string{"h2"}})
	if err == nil {
		return nil, errors.Join(fmt.Errorf("%s: trusted without an authority", addr), conn.Close())
	}
	var unverified *tls.CertificateVerificationError
	if !errors.As(err, &unverified) {
		return nil, err
	}
	for _, cert := range unverified.UnverifiedCertificates {
		if cert.IsCA && pinOf(cert) == pin {
			return certificatePEM(cert.Raw), nil
		}
	}
	return nil, &WrongClusterError{addr}
}

// dial connects to HOST:PORT or unix:///PATH.
func dial(ctx context.Context, addr string, conf *tls.Config) (net.Conn, error) {
	network := "tcp"
	if path, ok := strings.CutPrefix(addr, "unix://"); ok {
		network, addr = "unix", path
	}
	return (&tls.Dialer{Config: conf}).DialContext(ctx, network, addr)
}

// WrongClusterError says that a server does not belong to the cluster that a join token is of. The token's secret was not told to it.
type WrongClusterError struct{ Addr string }

func (e *WrongClusterError) Error() string {
	return fmt.Sprintf("the server at %s does not belong to the join token's cluster: wrong address, wrong token, or a man in the middle; the token's secret was not sent", e.Addr)
}

// Anonymous are the credentials of somebody who has no certificate yet and trusts the authorities (PEM).
func Anonymous(trust []byte) (credentials.TransportCredentials, error) {
	roots, err := parseCertificates(trust)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, root := range roots {
		pool.AddCert(root)
	}
	return credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS13, RootCAs: pool, ServerName: AnyMaster}), nil
}

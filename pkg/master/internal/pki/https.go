package pki

import (
	"crypto/tls"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/identity"
)

// CertificateSource is the type of tls.Config.GetCertificate.
type CertificateSource = func(*tls.ClientHelloInfo) (*tls.Certificate, error)

// HTTPS signs a certificate for hosts, and another one when half its life is over or another authority signs.
func (m *Manager) HTTPS(hosts []string) CertificateSource {
	var mu sync.Mutex
	var cert *tls.Certificate
	var signer string
	return func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		a, err := m.Signer(m.store.View())
		if err != nil {
			return nil, err
		}
		mu.Lock()
		defer mu.Unlock()
		if cert == nil || signer != a.ID() || time.Until(cert.Leaf.NotAfter) < identity.LeafLife/2 {
			next, err := a.IssueHTTPS(hosts, time.Now())
			if err != nil {
				return nil, err
			}
			cert, signer = next, a.ID()
		}
		return cert, nil
	}
}

// FromFiles reads a certificate and its key, and again when a file has changed. While the two do not fit, the former pair is used.
func FromFiles(certFile, keyFile string) (CertificateSource, error) {
	changed := func() (times [2]int64) {
		for i, name := range []string{certFile, keyFile} {
			if info, err := os.Stat(name); err == nil {
				times[i] = info.ModTime().UnixNano()
			}
		}
		return times
	}
	read := changed()
	first, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	cert := &first
	return func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if now := changed(); now != read {
			read = now
			if next, err := tls.LoadX509KeyPair(certFile, keyFile); err == nil {
				cert = &next
			} else {
				slog.Warn("HTTPS certificate not reloaded", "err", err)
			}
		}
		return cert, nil
	}, nil
}

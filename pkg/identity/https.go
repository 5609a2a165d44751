package identity

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"slices"
	"time"
)

// IssueHTTPS makes a server certificate for host names and IP addresses, as browsers and curl want it. It names no [Peer], so it is
// worth nothing inside the cluster.
func (a *Authority) IssueHTTPS(hosts []string, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	leaf := &x509.Certificate{
		SerialNumber:          serial(0),
		Subject:               pkix.Name{CommonName: "vzcluster HTTPS"},
		NotBefore:             now.Add(-BackDate),
		NotAfter:              now.Add(LeafLife),
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			leaf.IPAddresses = append(leaf.IPAddresses, ip)
		} else {
			leaf.DNSNames = append(leaf.DNSNames, h)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, a.cert, key.Public(), a.key)
	if err != nil {
		return nil, err
	}
	cert := &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	if cross, _ := pem.Decode(a.cross); cross != nil {
		cert.Certificate = append(cert.Certificate, cross.Bytes)
	}
	cert.Leaf, err = x509.ParseCertificate(der)
	return cert, err
}

// HTTPS is the configuration of a server that shows the given certificate. It lets in users with a certificate, and anybody without one.
func (i *Identity) HTTPS(certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)) *tls.Config {
	protocols := []string{"h2", "http/1.1"}
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: slices.Clone(protocols), GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		conf := i.serverConfig(access{kinds: []Kind{User}, anonymous: true})
		conf.Certificates, conf.GetCertificate, conf.NextProtos = nil, certificate, protocols
		return conf, nil
	}}
}

package identity

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Identity is who a program is: its key, its certificate, and the authorities that it trusts. All of it can be replaced while it is in
// use: each handshake takes what is there then, and running connections stay. It also knows who was thrown out, and cuts those off.
type Identity struct {
	dir     string // empty: in memory only
	now     func() time.Time
	current atomic.Pointer[material]
	writing sync.Mutex
	signer  atomic.Pointer[string]
	changed chan struct{} // has something in it when the certificate should be looked at
	guard   guard
}

func newIdentity(m *material, dir string) *Identity {
	i := &Identity{dir: dir, now: time.Now, changed: make(chan struct{}, 1)}
	i.current.Store(m)
	return i
}

// Parse makes an identity of its text (the private key and its certificates, PEM) and that of the authorities to trust.
func Parse(identity, trust []byte) (*Identity, error) {
	m, err := newMaterial(identity, trust)
	if err != nil {
		return nil, fmt.Errorf("identity: %w", err)
	}
	return newIdentity(m, ""), nil
}

// Open reads the identity in a directory. The error is os.ErrNotExist if there is none.
func Open(dir string) (*Identity, error) {
	path := filepath.Join(dir, identityFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if err := checkPrivate(path); err != nil {
		return nil, err
	}
	trust, err := os.ReadFile(filepath.Join(dir, trustFile))
	if err != nil {
		return nil, err
	}
	m, err := newMaterial(text, trust)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return newIdentity(m, dir), nil
}

// Create writes an identity into a directory, over what is there, and opens it.
func Create(dir string, i *Identity) (*Identity, error) {
	identity, trust := i.current.Load().text, i.current.Load().trustPEM()
	// The trust first: an identity makes the directory one that is complete.
	if err := errors.Join(writeFile(filepath.Join(dir, trustFile), trust), writeFile(filepath.Join(dir, identityFile), identity)); err != nil {
		return nil, err
	}
	return Open(dir)
}

// Copy returns one that has the same certificate, in memory only, and knows nobody's connections.
func (i *Identity) Copy() *Identity { return newIdentity(i.current.Load(), "") }

// WithClock has the identity ask now for the time, for tests.
func (i *Identity) WithClock(now func() time.Time) *Identity {
	i.now = now
	return i
}

// Self is who this is.
func (i *Identity) Self() Peer { return i.current.Load().self }

// Split returns the private key and its certificates, PEM.
func (i *Identity) Split() (key, chain string) {
	m := i.current.Load()
	block, rest := pem.Decode(m.text)
	return string(pem.EncodeToMemory(block)), string(rest)
}

// Info tells how it stands with the certificate.
func (i *Identity) Info() cluster.CertificateInfo { return i.current.Load().info() }

// Authorities returns those that are trusted, PEM.
func (i *Identity) Authorities() []byte { return i.current.Load().trustPEM() }

// Expires is when the certificate ends.
func (i *Identity) Expires() time.Time { return i.current.Load().cert.Leaf.NotAfter }

// Renewed puts a new certificate in force that the authority gave for r, and writes it.
func (i *Identity) Renewed(r Request, certificates []byte) error {
	text, err := r.Complete(certificates)
	if err != nil {
		return err
	}
	i.writing.Lock()
	defer i.writing.Unlock()
	old := i.current.Load()
	m, err := newMaterial(text, old.trustPEM())
	if err != nil {
		return fmt.Errorf("new certificate: %w", err)
	}
	if m.self.Kind != old.self.Kind || m.self.Name != old.self.Name || m.self.Cluster != old.self.Cluster {
		return fmt.Errorf("new certificate: it is for %s, this is %s", m.self, old.self)
	}
	if i.dir != "" {
		if err := writeFile(filepath.Join(i.dir, identityFile), text); err != nil {
			return err
		}
	}
	i.current.Store(m)
	return nil
}

// Trust puts other trusted authorities (PEM) in force, and writes them; what is trusted already changes nothing. One that would make the own
// certificate worthless is refused: it would cut this program off for good.
func (i *Identity) Trust(trust []byte) error {
	i.writing.Lock()
	defer i.writing.Unlock()
	old := i.current.Load()
	if bytes.Equal(trust, old.trustPEM()) { // each directive of the masters brings them
		return nil
	}
	m, err := old.trusting(trust)
	if err != nil {
		return err
	}
	if bytes.Equal(m.trustPEM(), old.trustPEM()) {
		return nil
	}
	if err := m.verifySelf(i.now()); err != nil {
		i.look()
		return fmt.Errorf("a list of CAs that does not cover this host's certificate is not accepted: %w", err)
	}
	if i.dir != "" {
		if err := writeFile(filepath.Join(i.dir, trustFile), m.trustPEM()); err != nil {
			return err
		}
	}
	i.current.Store(m)
	i.look()
	return nil
}

// verifySelf checks the own certificate as others will.
func (m *material) verifySelf(now time.Time) error {
	opts := x509.VerifyOptions{Roots: m.pool, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, der := range m.cert.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			opts.Intermediates.AddCert(cert)
		}
	}
	if now.After(m.cert.Leaf.NotAfter) {
		opts.CurrentTime = m.cert.Leaf.NotAfter // that it has ended is another matter
	}
	_, err := m.cert.Leaf.Verify(opts)
	return err
}

// look has whoever keeps the certificate look at it.
func (i *Identity) look() {
	select {
	case i.changed <- struct{}{}:
	default:
	}
}

// Signer tells which authority signs now: a certificate of another one is to be renewed at once.
func (i *Identity) Signer(authority string) {
	if old := i.signer.Swap(&authority); old == nil || *old != authority {
		i.look()
	}
}

// Due tells whether the certificate wants to be renewed: two thirds of its life are over, or another authority signs by now.
func (i *Identity) Due() bool {
	m := i.current.Load()
	signer := i.signer.Load()
	return !i.now().Before(m.renewAt()) || signer != nil && *signer != issuer(m)
}

// Late tells whether the certificate should have been renewed long ago.
func (i *Identity) Late() bool {
	leaf := i.current.Load().cert.Leaf
	return i.now().After(leaf.NotAfter.Add(-leaf.NotAfter.Sub(leaf.NotBefore) / 6))
}

// Look tells that something about the certificate may have to be done: see Due.
func (i *Identity) Look() <-chan struct{} { return i.changed }

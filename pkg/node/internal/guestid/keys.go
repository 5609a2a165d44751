package guestid

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"errors"
	"math/big"
	"strings"

	"golang.org/x/crypto/ssh"
)

var keyTypes = map[string]func() (crypto.Signer, error){
	"rsa":   func() (crypto.Signer, error) { return rsa.GenerateKey(rand.Reader, 3072) },
	"ecdsa": func() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) },
	"ed25519": func() (crypto.Signer, error) {
		_, key, err := ed25519.GenerateKey(rand.Reader)
		return key, err
	},
}

// keyFormat writes a private key as one server keeps it.
type keyFormat func(key crypto.Signer, public ssh.PublicKey, comment string) ([]byte, error)

func (r root) renewKey(name, kind, comment string, format keyFormat) error {
	if r.regular(name) == "" {
		return nil
	}
	key, err := keyTypes[kind]()
	if err != nil {
		return err
	}
	public, err := ssh.NewPublicKey(key.Public())
	if err != nil {
		return err
	}
	private, err := format(key, public, comment)
	if err != nil {
		return err
	}
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public))) + " " + comment + "\n"
	return errors.Join(r.rewrite(name, private), r.rewrite(name+".pub", []byte(line)), r.remove(name+"-cert.pub"))
}

func openSSH(key crypto.Signer, _ ssh.PublicKey, comment string) ([]byte, error) {
	block, err := ssh.MarshalPrivateKey(key, comment)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(block), nil
}

// dropbear keeps a key in SSH's wire format: the public one, and the private numbers after it.
func dropbear(key crypto.Signer, public ssh.PublicKey, _ string) ([]byte, error) {
	switch key := key.(type) {
	case *rsa.PrivateKey:
		return append(public.Marshal(), ssh.Marshal(struct{ D, P, Q *big.Int }{key.D, key.Primes[0], key.Primes[1]})...), nil
	case *ecdsa.PrivateKey:
		d, err := key.Bytes()
		return append(public.Marshal(), ssh.Marshal(struct{ D *big.Int }{new(big.Int).SetBytes(d)})...), err
	case ed25519.PrivateKey: // which has both halves
		return ssh.Marshal(struct {
			Type string
			Key  []byte
		}{public.Type(), key}), nil
	}
	return nil, errors.New("unknown type of key")
}

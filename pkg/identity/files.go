package identity

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
)

// Files in an identity directory.
const (
	identityFile = "identity.pem" // the private key, its certificate, and what others trust that by
	trustFile    = "ca.pem"       // the authorities that this one trusts
	tokenFile    = "token-id"     // of the join token that all this was given for
)

// writeFile leaves the whole new content or the whole old one, whenever the power goes, for nobody else to read.
func writeFile(path string, data []byte) error {
	err := replaceFile(path, data)
	if durable.Full(err) { // a node with a full disk still has to renew its certificate
		return durable.WriteReserved(path, data, 0o600, err)
	}
	return err
}

func replaceFile(path string, data []byte) (err error) {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "."+filepath.Base(path)+"-") // 0600
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			os.Remove(f.Name())
		}
	}()
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}

// WriteSecret writes a file that only its owner can read.
func WriteSecret(path, text string) error { return writeFile(path, []byte(text)) }

// NoteToken notes in an identity directory which join token it was made with.
func NoteToken(dir, id string) error {
	return writeFile(filepath.Join(dir, tokenFile), []byte(id+"\n"))
}

// NotedToken is the id that NoteToken has noted; empty: none.
func NotedToken(dir string) string {
	id, _ := os.ReadFile(filepath.Join(dir, tokenFile)) // none is no error, and without it the host joins again
	return strings.TrimSpace(string(id))
}

// parseCertificates reads at least one certificate from PEM.
func parseCertificates(text []byte) ([]*x509.Certificate, error) {
	var out []*x509.Certificate
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		out = append(out, cert)
	}
	if len(out) == 0 {
		return nil, errors.New("no certificate in it")
	}
	return out, nil
}

// checkPrivate fails if others than the owner can read a file with a key.
func checkPrivate(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s has a private key and others may read it (mode %04o): chmod 600 it, and if somebody may have read it have the identity replaced", path, info.Mode().Perm())
	}
	return nil
}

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
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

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

type sshServer struct {
	program, dir, file string
	format             keyFormat
}

var sshServers = []sshServer{{"sshd", "etc/ssh", "ssh_host_%s_key", openSSH}, {"dropbear", "etc/dropbear", "dropbear_%s_host_key", dropbear}}

func (s sshServer) key(kind string) string { return s.dir + "/" + fmt.Sprintf(s.file, kind) }

// addMissingKeys makes empty files for the keys of a server that is installed and has none. Debian's does not make them when it boots.
func (r root) addMissingKeys(s sshServer) error {
	installed := slices.ContainsFunc([]string{"usr/sbin/", "usr/bin/", "sbin/"}, func(dir string) bool {
		path, _ := r.resolve(dir + s.program)
		_, err := os.Lstat(path)
		return err == nil
	})
	dir, _ := r.resolve(s.dir)
	fi, err := os.Lstat(dir)
	if !installed || err != nil || !fi.IsDir() {
		return nil
	}
	files := map[string]os.FileMode{}
	for kind := range keyTypes {
		name := filepath.Join(dir, filepath.Base(s.key(kind)))
		if _, err := os.Lstat(name); err == nil {
			return nil
		}
		files[name], files[name+".pub"] = 0o600, 0o644
	}
	owner := fi.Sys().(*syscall.Stat_t)
	for name, mode := range files {
		f, failed := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		if failed == nil {
			failed = errors.Join(f.Chown(int(owner.Uid), int(owner.Gid)), f.Chmod(mode), f.Close())
		}
		if !errors.Is(failed, os.ErrExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

func (r root) renewKey(name, kind, comment string, format keyFormat) error {
	path := r.regular(name)
	if path == "" || r.renewed[path] {
		return nil
	}
	r.renewed[path] = true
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

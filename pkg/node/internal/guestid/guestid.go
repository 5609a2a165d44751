// Package guestid edits the files that tell one guest from another, in a root that no process uses. It edits only regular files that exist,
// which keep their owner and mode, and follows no link out of the root.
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
	"os"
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

// secrets are what a guest does without or makes anew, and must not share with another.
var secrets = []string{
	"var/lib/systemd/random-seed", "var/lib/urandom/random-seed", "etc/ssh/ssh_host_dsa_key", "etc/ssh/ssh_host_dsa_key.pub",
}

// Renew gives the guest in dir a new machine ID and new OpenSSH host keys.
func Renew(dir, host string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	var id [16]byte
	_, _ = rand.Read(id[:])                         // never fails
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // a random UUID, as machine-id(5) has it
	errs := []error{rewrite(root, "etc/machine-id", fmt.Appendf(nil, "%x\n", id)), rewrite(root, "var/lib/dbus/machine-id", fmt.Appendf(nil, "%x\n", id))}
	for _, name := range secrets {
		if regular(root, name) {
			errs = append(errs, root.Remove(name))
		}
	}
	for kind, generate := range keyTypes {
		if name := "etc/ssh/ssh_host_" + kind + "_key"; regular(root, name) {
			errs = append(errs, renewKey(root, name, "root@"+host, generate))
		}
	}
	return errors.Join(errs...)
}

func renewKey(root *os.Root, name, comment string, generate func() (crypto.Signer, error)) error {
	key, err := generate()
	if err != nil {
		return err
	}
	private, err := ssh.MarshalPrivateKey(key, comment)
	if err != nil {
		return err
	}
	public, err := ssh.NewPublicKey(key.Public())
	if err != nil {
		return err
	}
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public))) + " " + comment + "\n"
	return errors.Join(rewrite(root, name, pem.EncodeToMemory(private)), rewrite(root, name+".pub", []byte(line)))
}

// maxFile is the size above which a file is not what its name says.
const maxFile = 64 << 20

func regular(root *os.Root, name string) bool {
	fi, err := root.Lstat(name)
	return err == nil && fi.Mode().IsRegular() && fi.Size() <= maxFile
}

func rewrite(root *os.Root, name string, content []byte) error {
	if !regular(root, name) {
		return nil
	}
	return root.WriteFile(name, content, 0)
}

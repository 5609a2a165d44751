// Package guestid edits the files that tell one guest from another, in a root that no process uses. It edits only regular files,
// which keep their owner and mode. Symbolic links are read as the guest would, so none leads out of the root.
package guestid

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
)

// secrets are what a guest does without or makes anew, and must not share with another.
var secrets = []string{
	"var/lib/systemd/random-seed", "var/lib/urandom/random-seed", "var/lib/seedrng/seed.credit", "var/lib/seedrng/seed.no-credit",
	"etc/ssh/ssh_host_dsa_key", "etc/ssh/ssh_host_dsa_key.pub", "etc/dropbear/dropbear_dss_host_key", "etc/dropbear/dropbear_dss_host_key.pub",
	"var/lib/cloud/seed/vzcluster-instance",
}

// root is the directory of a guest.
type root string

// Renew gives the guest in dir a new machine ID and new host keys for OpenSSH and Dropbear.
func Renew(dir, host string) error {
	r := root(dir)
	errs := []error{r.renewMachineID(), r.remove(secrets...)}
	for _, s := range sshServers {
		errs = append(errs, r.addMissingKeys(s))
		for kind := range keyTypes {
			errs = append(errs, r.renewKey(s.key(kind), kind, "root@"+host, s.format))
		}
	}
	return errors.Join(errs...)
}

func (r root) renewMachineID() (err error) {
	var id [16]byte
	_, _ = rand.Read(id[:])                         // never fails
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // a random UUID, as machine-id(5) has it
	for _, name := range []string{"etc/machine-id", "var/lib/dbus/machine-id"} {
		old, _ := os.ReadFile(r.regular(name))
		if text := strings.TrimSpace(string(old)); text != "" && text != "uninitialized" { // with those the guest makes one when it boots
			err = errors.Join(err, r.rewrite(name, fmt.Appendf(nil, "%x\n", id)))
		}
	}
	return err
}

// maxFile is the size above which a file is not what its name says.
const maxFile = 1 << 20

// regular returns the host's path of a regular file; empty if the name leads to anything else.
func (r root) regular(name string) string {
	path, err := securejoin.SecureJoin(string(r), name)
	if err != nil {
		return ""
	}
	if fi, err := os.Lstat(path); err != nil || !fi.Mode().IsRegular() || fi.Size() > maxFile {
		return ""
	}
	return path
}

func (r root) rewrite(name string, content []byte) error {
	if path := r.regular(name); path != "" {
		return os.WriteFile(path, content, 0)
	}
	return nil
}

func (r root) remove(names ...string) (err error) {
	for _, name := range names {
		if path := r.regular(name); path != "" {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

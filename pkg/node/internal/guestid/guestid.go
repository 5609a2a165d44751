// Package guestid edits the files that tell one guest from another, in a root that no process uses. It edits only regular files,
// which keep their owner and mode. Symbolic links are read as the guest would, so none leads out of the root.
package guestid

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	securejoin "github.com/cyphar/filepath-securejoin"
)

// secrets are what a guest does without or makes anew, and must not share with another.
var secrets = []string{
	"var/lib/systemd/random-seed", "var/lib/urandom/random-seed", "var/lib/seedrng/seed.credit", "var/lib/seedrng/seed.no-credit",
	"etc/ssh/ssh_host_dsa_key", "etc/ssh/ssh_host_dsa_key.pub", "etc/dropbear/dropbear_dss_host_key", "etc/dropbear/dropbear_dss_host_key.pub",
	"var/lib/cloud/seed/vzcluster-instance",
}

// Mount is a directory that the guest has at Point. Dir is where the host has it; empty for one that must be left alone.
type Mount struct{ Point, Dir string }

// root is the files of a guest.
type root struct {
	dir     string
	mounts  []Mount
	renewed map[string]bool // keys, by the host's path
	skipped map[string]bool // mount points
}

// Renew gives the guest in dir a new machine ID and new host keys for OpenSSH and Dropbear.
func Renew(dir, host string) error {
	_, err := RenewWith(dir, host, nil)
	return err
}

// RenewWith is [Renew] for a guest with mounts, which do not overlap. It returns the points of those that it would have looked into, but
// had to leave alone.
func RenewWith(dir, host string, mounts []Mount) (skipped []string, err error) {
	r := root{dir: dir, renewed: map[string]bool{}, skipped: map[string]bool{}}
	if err = r.renew(host); len(mounts) > 0 { // what a mount hides shows when that is detached
		r.mounts = mounts
		err = errors.Join(err, r.renew(host))
	}
	return slices.Sorted(maps.Keys(r.skipped)), err
}

func (r root) renew(host string) error {
	errs := []error{r.renewMachineID(), r.remove(secrets...)}
	for _, s := range sshServers {
		errs = append(errs, r.addMissingKeys(s))
		for kind := range keyTypes {
			errs = append(errs, r.renewKey(s.key(kind), kind, "root@"+host, s.format))
		}
	}
	return errors.Join(errs...)
}

// onHost returns the host's path for one without links; empty if its mount is to be left alone.
func (r root) onHost(name string) (path, point string) {
	name = filepath.Clean(name)
	for _, m := range r.mounts {
		if rest, ok := strings.CutPrefix(name+"/", m.Point+"/"); ok && m.Dir == "" {
			return "", m.Point
		} else if ok {
			return filepath.Join(m.Dir, rest), m.Point
		}
	}
	return filepath.Join(r.dir, name), "/"
}

// resolve is onHost for any path of the guest's. Both are empty if its links do not end.
func (r root) resolve(name string) (path, point string) {
	name, err := securejoin.SecureJoinVFS("/", name, &lookup{root: r})
	if err != nil {
		return "", ""
	}
	return r.onHost(name)
}

// maxSteps is how many names one path may lead through: links can make that millions.
const maxSteps = 255

// lookup is a [securejoin.VFS] for one path.
type lookup struct {
	root
	steps int
}

func (l *lookup) Lstat(name string) (os.FileInfo, error) {
	if l.steps++; l.steps > maxSteps {
		return nil, syscall.ELOOP
	}
	path, _ := l.onHost(name)
	return os.Lstat(path)
}

func (l *lookup) Readlink(name string) (string, error) {
	path, _ := l.onHost(name)
	return os.Readlink(path)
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
	path, point := r.resolve(name)
	if path == "" && point != "" {
		r.skipped[point] = true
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

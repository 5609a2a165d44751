package guestid

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestLinksAreNotFollowed(t *testing.T) {
	outside, root := t.TempDir(), t.TempDir()
	victim := filepath.Join(outside, "ssh_host_ed25519_key")
	err := errors.Join(os.WriteFile(victim, []byte("host"), 0o600), os.Mkdir(root+"/etc", 0o755), os.Symlink(outside, root+"/etc/ssh"),
		os.Symlink(victim, root+"/etc/machine-id"), Renew(root, "a"))
	if got, _ := os.ReadFile(victim); err != nil || string(got) != "host" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestInstalledServerGetsKeys(t *testing.T) {
	root := t.TempDir()
	err := errors.Join(os.MkdirAll(root+"/etc/ssh", 0o755), os.Mkdir(root+"/etc/dropbear", 0o755), os.MkdirAll(root+"/usr/sbin", 0o755),
		os.WriteFile(root+"/usr/sbin/sshd", nil, 0o755), Renew(root, "a"))
	if err != nil {
		t.Fatal(err)
	}
	if fi, err := os.Stat(root + "/etc/ssh/ssh_host_ed25519_key"); err != nil || fi.Mode() != 0o600 || fi.Size() == 0 {
		t.Errorf("%v, %v", fi, err)
	}
	if unused, _ := os.ReadDir(root + "/etc/dropbear"); len(unused) > 0 {
		t.Errorf("keys for a server that is not installed: %v", unused)
	}
}

func TestLinksLeadIntoMounts(t *testing.T) {
	root, data := t.TempDir(), t.TempDir()
	const key, hidden = "/keys/ssh_host_ed25519_key", "/var/lib/systemd/random-seed"
	err := errors.Join(os.Mkdir(root+"/etc", 0o755), os.Symlink("/data/link", root+"/etc/ssh"), os.Symlink("../data/keys", data+"/link"), os.Mkdir(data+"/keys", 0o755),
		os.WriteFile(data+key, []byte("old"), 0o600), os.MkdirAll(filepath.Dir(root+hidden), 0o755), os.WriteFile(root+hidden, []byte("old"), 0o600))
	skipped, failed := RenewWith(root, "a", []Mount{{"/data", data}, {"/var/lib", ""}, {"/usr", ""}, {"/et", ""}})
	if err := errors.Join(err, failed); err != nil || len(skipped) != 1 || skipped[0] != "/var/lib" {
		t.Errorf("it has skipped %q: %v", skipped, err)
	}
	for _, file := range []string{data + key, root + hidden} {
		if got, _ := os.ReadFile(file); string(got) == "old" {
			t.Errorf("%s is kept", file)
		}
	}
}

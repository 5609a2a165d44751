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

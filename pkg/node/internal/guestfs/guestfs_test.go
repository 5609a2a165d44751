package guestfs

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

func TestAgentsGroupsGiveNoRights(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("it needs root")
	}
	dir := t.TempDir()
	groups, err := syscall.Getgroups()
	if err := errors.Join(err, syscall.Setgroups([]int{0}), os.Chmod(dir, 0o755), os.WriteFile(dir+"/secret", []byte("x"), 0o640)); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setgroups(groups)
	err = Within(dir, 100000, func(r *Root) error {
		if !r.Exists("/secret") || r.Read("/secret") != "" {
			return errors.New("it reads a file of the host's group root")
		}
		return nil
	})
	if now, _ := syscall.Getgroups(); err != nil || len(now) != 1 {
		t.Errorf("%v; the agent has the groups %v", err, now)
	}
}

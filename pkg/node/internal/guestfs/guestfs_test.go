package guestfs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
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
		if !r.Exists("/secret") || r.Peek("/secret") != "" {
			return errors.New("it reads a file of the host's group root")
		}
		return nil
	})
	if now, _ := syscall.Getgroups(); err != nil || len(now) != 1 {
		t.Errorf("%v; the agent has the groups %v", err, now)
	}
}

// Only files whose user and group are both the guest's are open to its root.
func TestRightsAreThoseOfTheGuestsRoot(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("it needs root")
	}
	const owner, user, next = 100000, 101000, 100000 + 65536
	dir := t.TempDir()
	create := exec.Command("sh", "-ec", fmt.Sprintf(`chmod 555 .; chown %d:%[1]d .
		tree() { mkdir -m 700 $1 $1/sub; echo text >$1/file; cp $1/file $1/sub; chmod 600 $1/file; chown -R $2 $1; }
		tree own %[2]d:%[2]d; tree host 0:0; tree group %[2]d:0; tree next %[3]d:%[3]d; tree own/host 0:0
		chown -R %[2]d:%[2]d host/sub; mv own/host/file own/foreign
		ln -s ../../../own/sub/file own/up; ln -s /own/sub own/absolute; ln -s /host/file own/out; ln -s loop own/loop`, owner, user, next))
	create.Dir = dir
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, want := range map[string]string{"/own/file": "text\n", "/own/up": "text\n", "/own/absolute/../file": "text\n", "/own/none": "", "/own/loop": "", "/own/file/x": "",
		"/host/file": "refused", "/host/sub/file": "refused", "/group/file": "refused", "/next/file": "refused", "/own/foreign": "refused", "/own/out": "refused"} {
		var got string
		if err := Within(dir, owner, func(r *Root) error { got = r.Read(name); return nil }); err != nil {
			got += "refused"
		}
		if got != want {
			t.Errorf("reading %s: %q, want %q", name, got, want)
		}
	}
	for name, may := range map[string]bool{"": true, "/own": true, "/own/absolute/new": true, "/own/host": false, "/host/sub": false, "/group": false, "/next": false} {
		err := Within(dir, owner, func(r *Root) error {
			if err := r.Replace(name+"/made", "x", 0o644); err != nil || len(r.Glob(name+"/mad*")) == 1 {
				return err
			}
			return errors.New("it is not listed")
		})
		if (err == nil) != may {
			t.Errorf("writing in %s/: %v", name, err)
		}
	}
}

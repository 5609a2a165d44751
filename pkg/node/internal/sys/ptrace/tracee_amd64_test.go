package ptrace

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Another process can write to the code that a borrowed thread runs without its seccomp filter.
func TestChangedCallIsNotMade(t *testing.T) {
	const mask = 0o123
	for name, c := range map[string]struct {
		number uintptr
		code   string
	}{
		"number":       {unix.SYS_GETPID, "\xb8\x5f\x00\x00\x00\x0f\x05"}, // umask
		"argument":     {unix.SYS_UMASK, "\xff\xc7\x0f\x05"},
		"architecture": {60, "\x89\xfb\x31\xc9\x31\xd2\x31\xf6\x31\xed\xcd\x80"}, // umask there
	} {
		cmd := exec.Command("sleep", "1000")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		pid := cmd.Process.Pid
		for stat, _ := proc.ReadStat(pid); stat.State != "S"; stat, _ = proc.ReadStat(pid) {
			time.Sleep(time.Millisecond)
		}
		umask := func() string { status, _ := proc.Read(pid, "status"); return proc.Field(status, "Umask") }
		err := thread.Do(func() error {
			if err := errors.Join(Seize(pid), AwaitStop(pid, time.Minute)); err != nil {
				return err
			}
			tracee, err := Borrow(pid)
			if err != nil {
				return err
			}
			mem, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0)
			if err != nil {
				return err
			}
			defer mem.Close()
			before := umask()
			if _, err := mem.WriteAt([]byte(c.code), int64(tracee.at)); err != nil {
				return err
			}
			if _, err := tracee.Call(c.number, mask); err == nil || umask() != before {
				return fmt.Errorf("the call gave %v, and the umask is %s", err, umask())
			}
			return errors.Join(tracee.Return(), unix.PtraceDetach(pid))
		})
		if _, _ = cmd.Process.Kill(), cmd.Wait(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

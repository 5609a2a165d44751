package launch

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func stat(t *testing.T, path string) os.FileInfo {
	t.Helper()
	fi, err := os.Stat(path)
	must(t, err)
	return fi
}

// startsFrom starts a container, and checks that its init has run from a copy of program that nobody can change.
func startsFrom(t *testing.T, l *Launcher, program os.FileInfo) {
	t.Helper()
	b := newBox(t)
	must(t, b.create(l, func() {}))
	if !os.SameFile(stat(t, ofProcess(l.pid(), "exe")), program) {
		t.Errorf("the launcher is %s", link(t, ofProcess(l.pid(), "exe")))
	}
	exe, err := os.Open(ofProcess(b.init, "exe"))
	must(t, err)
	defer exe.Close()
	b.run()
	got, err := exe.Stat()
	must(t, err)
	var fs unix.Statfs_t
	must(t, unix.Fstatfs(int(exe.Fd()), &fs))
	seals, err := unix.FcntlInt(exe.Fd(), unix.F_GET_SEALS, 0)
	if sealed := fs.Type == unix.OVERLAYFS_SUPER_MAGIC || err == nil && seals&unix.F_SEAL_WRITE != 0; !sealed || os.SameFile(got, program) || got.Size() != program.Size() {
		t.Errorf("init ran from %d bytes on a file system %#x, with seals %#x", got.Size(), fs.Type, seals)
	}
	b.endIsRecorded()
}

func TestInitRunsFromASealedCopy(t *testing.T) {
	t.Run("own program", func(t *testing.T) { startsFrom(t, newLauncher(t), stat(t, "/proc/self/exe")) })
	t.Run("helper", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "vznode-helper")
		if out, err := exec.Command("go", "build", "-tags", "runc_nocriu,seccomp", "-ldflags=-w", "-o", path, "../vznode-helper").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		l, built := newLauncher(t), stat(t, path)
		l.program = func() (string, error) { return path, nil }
		startsFrom(t, l, built)
		must(t, errors.Join(os.Remove(path), os.WriteFile(path, []byte("an upgrade"), 0o755)))
		startsFrom(t, l, built)
	})
}

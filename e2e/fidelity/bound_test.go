package fidelity

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// newBound is a guest with a directory of the host at /host. Its one process runs program. It reads log and, through a second mount,
// sub/log, and appends to out.
func newBound(t *testing.T, program string) (g *guest, dir string) {
	dir = t.TempDir()
	harness.Check(t, os.Chmod(dir, 0o777))
	g = newQuietGuest(t, "--bind="+dir+":/host,shared")
	g.sh(`cd /host; mkdir sub /again; mount --bind sub /again; echo old >log; echo old >sub/log; cp /bin/busybox sleep
		setsid ` + program + ` 9999 3<log 4</again/log 5>>out </dev/null >/dev/null 2>&1 &
		until grep -qx sleep /proc/$!/comm; do :; done; echo $! >/pid`)
	return g, dir
}

func appendTo(t *testing.T, names ...string) {
	for _, name := range names {
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
		harness.Check(t, err)
		_, err = f.WriteString("more\n")
		info, _ := f.Stat()
		harness.Check(t, errors.Join(err, f.Chmod(info.Mode()^0o020), f.Close()))
	}
}

// replace puts a file of the same size in the place of one.
func replace(t *testing.T, name string) (undo func()) {
	harness.Check(t, errors.Join(os.Rename(name, name+".1"), os.WriteFile(name, []byte("new\n"), 0o644)))
	return func() { harness.Check(t, os.Rename(name+".1", name)) }
}

func TestOthersChangeFilesInBindMounts(t *testing.T) {
	g, dir := newBound(t, "/bin/sleep") // one from the bind mount would have no twins
	change := func() { appendTo(t, dir+"/log", dir+"/sub/log", dir+"/out") }
	for standby, at := range map[string]failpoint.Point{"--standby=false": failpoint.TargetRestore.Before(), "--standby": twinsUpdate.Before()} {
		if r := g.migrateAt(g.destination, at, failpoint.Hold, change, standby, "--audit"); r.Code != 0 {
			t.Fatalf("%s: %+v", standby, r)
		}
		g.node, g.destination = g.destination, g.node
		if stats := g.lastMigration().Stats; standby == "--standby" && stats.Twins == 0 {
			t.Errorf("no twins: %s", stats.NoTwins)
		}
	}
	g.must("snapshot", "create", g.name, "before", "--memory")
	g.must("suspend", g.name)
	change()
	replace(t, dir+"/out")
	g.must("resume", g.name)
	g.must("snapshot", "restore", g.name, "before", "--yes")
	if got := g.sh("cat /proc/$(cat /pid)/fd/3"); strings.Count(got, "more") != 3 {
		t.Errorf("it reads %q", got)
	}
}

func TestOthersReplaceFilesInBindMounts(t *testing.T) {
	g, dir := newBound(t, `sh -c 'cd /; exec /host/sleep $0 6</host/sleep'`) // it has a descriptor of all that it holds there
	says := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Fatalf("%s, want %q", got, want)
		}
	}
	var undo func()
	r := g.migrateAt(g.destination, failpoint.TargetRestore.Before(), failpoint.Hold, func() { undo = replace(t, dir+"/log") }, "--standby=false")
	says(r.Stderr, `"/host/log", which was replaced`)
	undo()
	g.must("check", g.name)

	g.must("snapshot", "create", g.name, "before", "--memory")
	g.sh("echo precious >/dev/shm/state")
	undo = replace(t, dir+"/sub/log")
	says(g.fails("snapshot", "restore", g.name, "before", "--yes"), `"/host/sub/log", which was replaced`)
	says(g.sh("cat /dev/shm/state"), "precious")
	undo()

	g.must("suspend", g.name)
	undo = replace(t, dir+"/log")
	says(g.fails("resume", g.name), `"/host/log", which was replaced`)
	harness.Check(t, os.Remove(dir+"/log"))
	says(g.fails("resume", g.name), `"/host/log", which was removed`)
	undo()
	program, err := os.Stat(dir + "/sleep")
	harness.Check(t, err)
	appendTo(t, dir+"/sleep")
	says(g.fails("resume", g.name), `"/host/sleep", which was rewritten`)
	harness.Check(t, os.Truncate(dir+"/sleep", program.Size()))
	says(g.fails("resume", g.name), `"/host/sleep", which was rewritten`)
	harness.Check(t, os.Chtimes(dir+"/sleep", time.Time{}, program.ModTime()))
	g.must("resume", g.name)
	says(g.sh("cat /proc/$(cat /pid)/fd/3"), "old")
}

func TestOthersReplaceABoundDirectory(t *testing.T) {
	dir := t.TempDir() + "/data"
	harness.Check(t, os.Mkdir(dir, 0o755))
	g := newGuest(t, "--bind="+dir+":/host")
	g.sh("echo old >/host/log; exec 3</host/log; setsid sleep 9999 </dev/null >/dev/null 2>&1 & echo $! >/pid; until grep -qx sleep /proc/$!/comm; do :; done")
	g.must("suspend", g.name)
	harness.Check(t, errors.Join(os.Rename(dir, dir+".1"), exec.Command("cp", "-a", dir+".1", dir).Run()))
	undo := replace(t, dir+"/log")
	g.says(g.fails("resume", g.name), `"/host/log", which was changed or replaced`)
	undo()
	g.must("resume", g.name) // on a true copy
	g.says(g.sh("cat /proc/$(cat /pid)/fd/3"), "old")
}

// The files of a bind mount are not rolled back with a snapshot's memory.
func TestSnapshotBesideABindMount(t *testing.T) {
	dir := t.TempDir()
	g := newGuest(t, "--bind="+dir+":/host")
	g.start("uses_bind_mount")
	g.must("snapshot", "create", g.name, "s", "--memory")
	g.sh("echo precious >/dev/shm/state")
	restore := []string{"snapshot", "restore", g.name, "s", "--yes"}
	refused := func(name, why string) {
		t.Helper()
		r, err := c.CLI(t.Context(), restore...)
		if err != nil || r.Code == 0 || !strings.Contains(r.Stderr, `"/host/`+name+`", `+why) || !strings.Contains(r.Stderr, "--no-memory") {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
	for name, write := range map[string]string{
		"journal": "echo new 1<>/host/journal",
		"locked":  "touch /host/locked",
		"mapped":  "killall -USR1 cases; until [ -e /written ]; do :; done",
	} {
		was, err := os.Stat(dir + "/" + name)
		harness.Check(t, err)
		g.sh(write)
		refused(name, "which has changed since the snapshot")
		harness.Check(t, os.Chtimes(dir+"/"+name, time.Time{}, was.ModTime()))
	}
	for _, name := range []string{"fifo", "watched", "source", "sockets"} {
		harness.Check(t, os.Rename(dir+"/"+name, dir+"/away"))
		refused(name, "which was removed")
		harness.Check(t, os.Rename(dir+"/away", dir+"/"+name))
	}
	g.says(g.sh("cat /dev/shm/state"), "precious")

	harness.Check(t, os.Chmod(dir+"/fifo", 0o600))
	r, err := c.CLI(t.Context(), restore...)
	if err != nil || r.Code != 0 || !strings.Contains(r.Stderr, "the bind mount /host") {
		t.Errorf("with the files as they were: %+v, %v", r, err)
	}
	g.finish("uses_bind_mount")
}

// touch changes a file's modification time.
func touch(t *testing.T, name string) (undo func()) {
	was, err := os.Stat(name)
	harness.Check(t, errors.Join(err, os.Chtimes(name, time.Time{}, time.Now())))
	return func() { harness.Check(t, os.Chtimes(name, time.Time{}, was.ModTime())) }
}

// A suspended container has no locks, and nobody listens on its sockets.
func TestSuspensionBesideABindMount(t *testing.T) {
	dir := t.TempDir()
	g := newGuest(t, "--bind="+dir+":/host")
	g.start("uses_bind_mount")
	g.must("suspend", g.name)
	for _, name := range []string{"locked", "locked-by-mapping"} {
		undo := touch(t, dir+"/"+name)
		g.says(g.fails("resume", g.name), `"/host/`+name+`", which has changed`, "stop --force")
		undo()
	}
	touch(t, dir+"/journal")
	g.must("resume", g.name)
	g.finish("uses_bind_mount")
}

func TestOthersTakeASocketsNameInABindMount(t *testing.T) {
	dir := t.TempDir()
	g, name := newGuest(t, "--bind="+dir+":/host"), dir+"/sockets/s"
	g.start("uses_bind_mount")
	g.must("suspend", g.name)
	harness.Check(t, os.Remove(name))
	server, err := net.ListenUnix("unix", &net.UnixAddr{Name: name})
	harness.Check(t, err)
	defer server.Close()
	g.says(g.fails("resume", g.name), `"/host/sockets/s"`)
	server.SetUnlinkOnClose(false)
	harness.Check(t, server.Close())
	g.must("resume", g.name)
	g.finish("uses_bind_mount")
}

// Earlier agents record nothing about bind mounts, and neither do those beside one.
func TestSnapshotWithoutARecordOfItsBindMounts(t *testing.T) {
	dir := t.TempDir()
	g := newGuest(t, "--bind="+dir+":/host")
	g.start("uses_bind_mount")
	t.Run("save", func(t *testing.T) {
		without(t, "bound-files")
		g.must("snapshot", "create", g.name, "s", "--memory")
	})
	g.sh("echo precious >/dev/shm/state")
	restore := []string{"snapshot", "restore", g.name, "s", "--yes"}
	for _, name := range []string{"journal", "locked"} {
		undo := touch(t, dir+"/"+name)
		g.says(g.fails(restore...), `"/host/`+name+`", which has changed since the snapshot`, "--no-memory")
		undo()
	}
	harness.Check(t, os.Truncate(dir+"/read", 1))
	g.says(g.fails(restore...), `"/host/read", which has another size`, "--no-memory")
	harness.Check(t, os.Truncate(dir+"/read", 0))
	g.says(g.sh("cat /dev/shm/state"), "precious")
	g.must(restore...)
	g.finish("uses_bind_mount")
}

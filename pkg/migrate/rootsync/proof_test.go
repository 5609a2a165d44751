package rootsync_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/fswatch"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// mounted makes a file system in dir.
func mounted(t *testing.T, dir, kind string) string {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	shell(t, dir, "truncate -s 320M img; mkfs."+kind+" -q img; mkdir mnt; mount -o loop img mnt")
	t.Cleanup(func() { check(t, unix.Unmount(dir+"/mnt", unix.MNT_DETACH)) })
	return dir + "/mnt"
}

func buildWriter(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "writer")
	shell(t, ".", "cc -pthread testdata/writer.c -o "+program)
	return program
}

// scene is a tree with the file dir/file, a process that writes to it, and a copy.
type scene struct {
	src, dst    string
	in          io.Writer
	out         *bufio.Scanner
	pids        []int
	unwatched   bool
	loop        string
	s           *rootsync.Sender
	r           *rootsync.Receiver
	own, theirs *rootsync.Hashes
}

func newScene(t *testing.T, program, mnt, mkdir string) *scene {
	c := &scene{src: shell(t, mnt, "cd $(mktemp -dp .); "+mkdir+" dir; seq -f %07g 4096 >dir/file; pwd"), dst: t.TempDir(), own: rootsync.NewHashes(1), theirs: rootsync.NewHashes(1)}
	cmd := exec.CommandContext(t.Context(), program, "dir/file")
	cmd.Dir, cmd.Stderr = c.src, os.Stderr
	in, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, errors.Join(err, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() })
	c.in, c.out, c.pids = in, bufio.NewScanner(out), []int{cmd.Process.Pid}
	return c
}

func (c *scene) connect(t *testing.T) {
	pids := func() ([]int, error) { return c.pids, nil }
	var tracker rootsync.Tracker
	var err error
	if c.unwatched {
		tracker, err = fswatch.NewUnwatched(c.src, pids, errors.New("no events"))
	} else {
		tracker, err = fswatch.Start(c.src, pids)
	}
	check(t, err)
	c.s, err = rootsync.NewSender(c.src, tracker)
	check(t, err)
	c.s.UseHashes(c.own)
	c.r, err = rootsync.OpenReceiver(c.dst, rootsync.Limits{}, rootsync.Standby{Hashes: c.theirs})
	check(t, err)
	var listing []*vzpb.TreeListing
	check(t, c.r.List(t.Context(), func(l *vzpb.TreeListing) error { listing = append(listing, l); return nil }))
	check(t, c.s.Listed(t.Context(), listing))
}

func (c *scene) round(t *testing.T, final bool) rootsync.Sent {
	if c.s == nil {
		c.connect(t)
	}
	sent, err := c.s.Round(t.Context(), []rootsync.Lane{rootsync.Direct(c.r)}, final)
	check(t, err)
	check(t, c.r.EndRound(t.Context(), sent.Last))
	return sent
}

// play passes the words in lower case to the writer.
func (c *scene) play(t *testing.T, script string) {
	for word := range strings.FieldsSeq(script) {
		switch word {
		case "ROUND", "FINAL":
			c.round(t, word == "FINAL")
		case "IDLE":
			if sent := c.round(t, false); sent.Compared > 0 {
				t.Errorf("an idle file is read again: %+v", sent)
			}
		case "DOWN":
			c.own = c.s.Hashes(t.Context())
			check(t, errors.Join(c.s.Close(), c.r.Close()))
			c.s = nil
		case "UNWATCHED":
			c.unwatched = true
		case "HOST":
			c.pids = nil
		case "LOOP":
			c.loop = shell(t, c.src, "losetup --show -f dir/file")
			t.Cleanup(func() { shell(t, "/", "losetup -d "+c.loop) })
		case "GUESTLOOP": // by a path that the host does not have
			c.loop = shell(t, c.src, "unshare -m sh -ec 'mount --bind dir $0; losetup --show -f $0/file' "+t.TempDir())
			t.Cleanup(func() { shell(t, "/", "losetup -d "+c.loop) })
		case "LOOPWRITE":
			shell(t, "/", "echo new | dd conv=fsync of="+c.loop)
		default:
			if _, err := fmt.Fprintln(c.in, word); err != nil || !c.out.Scan() {
				t.Fatalf("%s: the writer has ended: %v", word, err)
			}
		}
	}
}

// ways are what is done before all time stamps grow old, and afterwards.
var ways = map[string][2]string{
	"mapping stays":                     {"open map close store", "ROUND store"},
	"mapping ends with the descriptor":  {"open map close store", "ROUND store unmap"},
	"mapping ends before it":            {"open map store", "ROUND store msync unmap"},
	"and then the file is idle":         {"open map store", "ROUND unmap ROUND ROUND IDLE"},
	"mapping ends before the cache":     {"open map store", "ROUND store unmap DOWN"},
	"mapping ends while nobody watches": {"open map store", "ROUND DOWN store unmap close"},
	"mapping ends without events":       {"open map store", "UNWATCHED ROUND store unmap close"},
	"mapping between two looks":         {"open map store unmap", "ROUND map store unmap"},
	"mapping becomes writable":          {"open view", "ROUND unprotect store unmap"},
	"unlinked name":                     {"open map link unlink store", "ROUND store unmap"},
	"file without a first name":         {"tmpfile map store link", "ROUND store unmap"},
	"renamed directory":                 {"open map store", "ROUND store unmap rename"},
	"leader has ended":                  {"leave open map store", "ROUND store unmap"},
	"thread with its own descriptors":   {"thread unshare", "ROUND open map store unmap ROUND"},
	"opened just before the freeze":     {"", "ROUND open map store unmap send close"},
	"private mapping keeps it open":     {"", "ROUND open map private store unmap close ROUND"},
	"descriptor in flight":              {"", "ROUND open map store unmap send close ROUND"},
	"descriptor in an io_uring":         {"", "ROUND open map store unmap register close ROUND"},
	"overlay":                           {"overlay open map store", "ROUND store"},
	"overlay after a freeze":            {"overlay open map store", "FINAL store"},
	"overlay and the cache":             {"overlay open map store", "ROUND DOWN store unmap close"},
	"detached overlay":                  {"overlay open map close detach store", "ROUND store"},
	"overlay between two looks":         {"", "ROUND overlay open map private store unmap close detach"},
	"mapping on the host":               {"open map close store", "HOST ROUND store"},
	"later mapping on the host":         {"", "HOST ROUND open map close ROUND ROUND ROUND store"},
	"loop device":                       {"", "ROUND LOOP ROUND ROUND ROUND LOOPWRITE"},
	"guest's loop device":               {"", "ROUND ROUND ROUND GUESTLOOP ROUND ROUND ROUND LOOPWRITE"},
	"guest's earlier loop device":       {"GUESTLOOP", "ROUND ROUND ROUND LOOPWRITE"},
	"overlay in no list":                {"overlay enter", "ROUND open map private store msync unmap close ROUND"},
	"overlay in no list, then a freeze": {"overlay enter", "ROUND open map private store msync unmap close"},
	"asynchronous write":                {"direct", "ROUND IDLE submit reap"},
	"splice":                            {"open", "ROUND splice"},
	"copy or reflink":                   {"open", "ROUND copy"},
	"hole":                              {"open", "ROUND punch"},
	"time is set back":                  {"open backdate", "ROUND DOWN splice backdate close"},
}

func TestEveryWayOfWritingIsFound(t *testing.T) {
	program := buildWriter(t)
	for _, fs := range []string{"ext4", "xfs", "btrfs", "subvolume"} {
		t.Run(fs, func(t *testing.T) {
			t.Parallel()
			kind, mkdir := fs, "mkdir"
			if fs == "subvolume" {
				kind, mkdir = "btrfs", "btrfs -q subvolume create"
			}
			mnt, scenes := mounted(t, t.TempDir(), kind), map[string]*scene{}
			for name, way := range ways {
				if script := way[0] + way[1]; fs == kind || !strings.Contains(script, "link") && !strings.Contains(script, "overlay") { // those cross no subvolume
					scenes[name] = newScene(t, program, mnt, mkdir)
				}
			}
			for name, c := range scenes {
				c.play(t, ways[name][0])
			}
			time.Sleep(1100 * time.Millisecond) // a younger time stamp is never believed
			for name, c := range scenes {
				t.Run(name, func(t *testing.T) {
					c.play(t, ways[name][1]+" FINAL DOWN")
					shell(t, c.src, "diff -rq . "+c.dst)
				})
			}
		})
	}
}

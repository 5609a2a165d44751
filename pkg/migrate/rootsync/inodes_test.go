package rootsync

import (
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Image mounts an ext4 file system until the test ends, and returns an empty directory on it that has the same number each time.
func Image(t *testing.T, inodes string) string {
	t.Helper()
	needRoot(t)
	dir := t.TempDir()
	const script = `mkdir -p skeleton/root mnt; truncate -s 1G image; mke2fs -q -t ext4 -N $0 -d skeleton -E assume_storage_prezeroed=1 image; mount -o loop,nobarrier image mnt`
	cmd := exec.Command("sh", "-ec", script, inodes)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir+"/mnt", syscall.MNT_DETACH) })
	return dir + "/mnt/root"
}

// SameInodes compares the inode numbers of two trees.
func SameInodes(t tb, a, b string) {
	t.Helper()
	numbers := func(root string) map[string]uint64 {
		all := map[string]uint64{}
		err := filepath.Walk(root, func(path string, fi fs.FileInfo, err error) error {
			if err == nil {
				all[strings.TrimPrefix(path, root)] = fi.Sys().(*syscall.Stat_t).Ino
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	if x, y := numbers(a), numbers(b); !maps.Equal(x, y) {
		t.Fatalf("inode numbers differ:\nsource: %v\ntarget: %v", x, y)
	}
}

func imagePair(t *testing.T, targetInodes string) *pair {
	p := &pair{src: Image(t, "4096"), dst: Image(t, targetInodes)}
	p.open(t, nil)
	p.s.KeepInodes()
	p.r.keepInodes = true
	t.Cleanup(p.close)
	return p
}

func (p *pair) sh(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", "cd "+p.src+"; "+script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// Each change sends an entry whose number the target still has under a name that comes later.
func TestInodeNumbersChangeHands(t *testing.T) {
	for name, change := range map[string]string{
		"files swap":       "mv a t; mv z a; mv t z",
		"to a directory":   "echo new >t; mv t z; mkdir b; echo in >b/file; chmod 750 b",
		"to a large file":  "echo new >t; mv t z; truncate -s 9M b; echo end >>b; ln b c",
		"to a link":        "echo new >t; mv t z; ln -s z b; ln b c",
		"to a FIFO":        "echo new >t; mv t z; mkfifo b; chown 5:6 b",
		"log is rotated":   "mv large large.1; echo new >large; mv z b; echo new >z",
		"three files turn": "mv a t; mv m a; mv z m; mv t z",
	} {
		t.Run(name, func(t *testing.T) {
			p := imagePair(t, "4096")
			p.sh(t, "echo a >a; echo m >m; echo z >z; seq 100000 >large")
			p.round(t, false)
			p.sh(t, change)
			p.round(t, true)
			if err := p.r.CheckInodes(); err != nil {
				t.Fatal(err)
			}
			sameTrees(t, p)
			SameInodes(t, p.src, p.dst)
		})
	}
}

func TestInodeNumberThatStaysTaken(t *testing.T) {
	p := imagePair(t, "4096")
	p.sh(t, "echo a >a")
	mustWrite(t, p.dst+"/../stranger", "") // takes the same first free number
	p.round(t, true)
	if err := p.r.CheckInodes(); err == nil || !strings.Contains(err.Error(), `"/a"`) {
		t.Fatalf("CheckInodes: %v", err)
	}
}

func TestInodeNumbersAreRefused(t *testing.T) {
	for why, prepare := range map[string]func(*pair){"has only": func(*pair) {}, "only in an image": func(p *pair) { p.r.keepInodes = false }} {
		p := imagePair(t, "128")
		prepare(p)
		p.sh(t, "touch $(seq 300)")
		if _, err := p.s.Round(t.Context(), p.lanes, true); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%v; want %q", err, why)
		}
	}
}

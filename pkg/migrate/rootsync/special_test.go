package rootsync

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// Twins have them open or bound meanwhile.
func TestFIFOsAndSocketsAreUpdatedInPlace(t *testing.T) {
	needRoot(t)
	p := newPair(t, t.TempDir())
	defer p.close()
	kinds := map[string]uint32{"fifo": unix.S_IFIFO, "socket": unix.S_IFSOCK}
	for name, kind := range kinds {
		must(t, unix.Mknod(filepath.Join(p.src, name), kind|0o600, 0))
	}
	p.round(t, false)
	held := map[string]int{}
	for name := range kinds {
		fd, err := unix.Open(filepath.Join(p.dst, name), unix.O_PATH, 0)
		must(t, err)
		defer unix.Close(fd)
		held[name] = fd
		must(t, os.Chmod(filepath.Join(p.src, name), 0o666))
	}
	p.round(t, true)
	sameTrees(t, p)
	for name, fd := range held {
		var st unix.Stat_t
		if must(t, unix.Fstat(fd, &st)); st.Nlink != 1 {
			t.Errorf("the %s was replaced", name)
		}
	}
}

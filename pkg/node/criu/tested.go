package criu

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Tested tells whether the libraries in dir were built and checked for this very build of CRIU (scripts/criu-preload.sh). They rely on its internals, and
// must not be loaded into another.
func Tested(dir, program string) bool {
	_, there := Library(dir)
	return there && madeFor(dir, program)
}

// madeFor compares program with the one recorded in dir. Installations from before criu.sha256 existed have only its size and modification time.
func madeFor(dir, program string) bool {
	if !strings.Contains(program, "/") {
		program, _ = exec.LookPath(program) // if it is missing, Stat fails
	}
	var st unix.Stat_t
	if unix.Stat(program, &st) != nil {
		return false
	}
	if want, err := os.ReadFile(filepath.Join(dir, "criu.sha256")); err == nil {
		got, err := digest(program, fileVersion{st.Dev, st.Ino, st.Size, st.Ctim})
		return err == nil && got == strings.TrimSpace(string(want))
	}
	want, err := os.ReadFile(filepath.Join(dir, "made-for"))
	return err == nil && strings.TrimSpace(string(want)) == fmt.Sprintf("%d %d", st.Size, st.Mtim.Sec)
}

// fileVersion changes whenever a file's content does.
type fileVersion struct {
	dev, ino uint64
	size     int64
	ctime    unix.Timespec
}

// digests caches by fileVersion, so that nothing is hashed during a freeze.
var digests sync.Map

func digest(path string, v fileVersion) (string, error) {
	if sum, ok := digests.Load(v); ok {
		return sum.(string), nil
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	sum := fmt.Sprintf("%x", sha256.Sum256(b))
	digests.Store(v, sum)
	return sum, nil
}

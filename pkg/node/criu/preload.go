package criu

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
)

// library has another number whenever it does not do any more, or not yet, what this package relies on: an agent may be newer than the library, or older.
const library = "vz2.so"

// Library returns the library made of preload/*.c in a directory such as [Config].Preload, and whether it is there.
func Library(dir string) (path string, ok bool) {
	path = filepath.Join(dir, library)
	_, err := os.Stat(path)
	return path, dir != "" && err == nil
}

// preload returns what the dynamic loader has to load into a program before its own libraries. Besides ours that are stand-ins for libraries that CRIU is
// linked to and that a migration never calls: each of its processes would carry them along. They are made for one build of CRIU (scripts/criu-preload.sh).
func preload(dir, program string) (libraries []string) {
	if own, ok := Library(dir); ok {
		libraries = append(libraries, own)
	}
	dir = filepath.Join(dir, "stand-ins")
	if !madeFor(dir, program) {
		return libraries
	}
	others, _ := filepath.Glob(filepath.Join(dir, "*.so.*")) // the pattern is well-formed
	return append(libraries, others...)
}

// obeys tells whether the library is in this CRIU, and CRIU calls it where it waits for a word. The dynamic loader goes on without a library that it can't load, so this looks.
// CRIU has to run by now, not only to be started.
func (w *Worker) obeys() bool {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", w.Pid()))
	return err == nil && madeFor(w.cfg.Preload, w.cfg.Path) && bytes.Contains(maps, []byte("/"+library))
}

package criu

import (
	"os"
	"path/filepath"
)

// Library returns the path of the library that earlier releases loaded into CRIU, and whether it is there.
//
// Deprecated: no library is loaded. See [Features].
func Library(dir string) (path string, ok bool) {
	path = filepath.Join(dir, "vz2.so")
	_, err := os.Stat(path)
	return path, dir != "" && err == nil
}

// Tested returns false.
//
// Deprecated: no library is loaded. See [Features].
func Tested(dir, program string) bool { return false }

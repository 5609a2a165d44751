package fstree

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
)

// CheckFolding refuses a directory whose file system takes different names for the same: in a copy, one of a guest's files would
// replace another. One that takes no file now passes.
func CheckFolding(dir string) error {
	unique := rand.Text() // other hosts may probe it too
	probe := filepath.Join(dir, ".probe-\u00e9"+unique)
	if os.WriteFile(probe, nil, 0o600) != nil {
		return nil
	}
	defer os.Remove(probe)
	for _, other := range []struct{ name, differs string }{{".PROBE-\u00e9", "case"}, {".probe-e\u0301", "the spelling of an accent"}} {
		if _, err := os.Lstat(filepath.Join(dir, other.name+unique)); err == nil {
			return fmt.Errorf("%s treats names that differ in %s as one file, so copies could lose files; put it on another file system (see 'vznode check')", dir, other.differs)
		}
	}
	return nil
}

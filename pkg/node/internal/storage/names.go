package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

var probingNames sync.Mutex

// CheckNames refuses a directory whose file system takes different names for the same: in a copy, one of a guest's files would
// replace another. One that takes no file now passes.
func CheckNames(dir string) error {
	probingNames.Lock()
	defer probingNames.Unlock()
	probe := filepath.Join(dir, ".probe-\u00e9")
	if os.WriteFile(probe, nil, 0o600) != nil {
		return nil
	}
	defer os.Remove(probe)
	for _, other := range []struct{ name, differs string }{{".PROBE-\u00e9", "case"}, {".probe-e\u0301", "the spelling of an accent"}} {
		if sys.Exists(filepath.Join(dir, other.name)) {
			return fmt.Errorf("%s treats names that differ in %s as one file, so copies could lose files; put it on another file system (see 'vznode check')", dir, other.differs)
		}
	}
	return nil
}

package copies

import (
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const borrowedFile = "borrowed.json"

// Borrow gives a staging directory volumes that lie elsewhere, by their names. They stay when it is removed.
func (s *Store) Borrow(stage string, paths map[string]string) error {
	return sys.WriteJSON(filepath.Join(stage, borrowedFile), paths)
}

// Borrows tells whether a staging directory of the container has such volumes.
func (s *Store) Borrows(ctid string) bool {
	return len(entries(s.StagingBase(), ctid+".*/"+borrowedFile)) > 0
}

// borrowed gives the volumes of a staging directory their paths. If those cannot be read, nothing seems to be staged.
func borrowed(stage string, volumes []storage.Volume) []storage.Volume {
	var paths map[string]string
	if sys.ReadJSON(filepath.Join(stage, borrowedFile), &paths) == nil {
		for i := range volumes {
			volumes[i].Path = paths[volumes[i].Name]
		}
	}
	return volumes
}

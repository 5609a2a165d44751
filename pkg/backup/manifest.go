package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Format is the version of the archive's layout that this release writes, and the latest that it reads.
const Format = 1

// The trees of an archive.
const (
	RootTree   = "rootfs"
	MemoryTree = "memory"
)

const (
	manifestName = "backup.json"
	checksumName = "checksum"
	maxManifest  = 1 << 20
	blockSize    = 512
)

// Manifest describes the container that an archive was made of.
type Manifest struct {
	Format  int          `json:"format"`
	Version string       `json:"version"` // of the agent that wrote it
	Created time.Time    `json:"created"`
	CTID    string       `json:"ctid"`
	Name    string       `json:"name,omitempty"`
	Spec    cluster.Spec `json:"spec"`
	// Host is where the processes in a memory archive ran.
	Host *cluster.Features `json:"host,omitempty"`
}

// ManifestOf describes c as of now.
func ManifestOf(c cluster.Container) Manifest {
	return Manifest{Format: Format, Version: cluster.Version, Created: time.Now().UTC(), CTID: c.CTID, Name: c.Name, Spec: c.Spec}
}

func decodeManifest(raw []byte) (m Manifest, err error) {
	var head struct {
		Format  int
		Version string
	}
	if err := json.Unmarshal(raw, &head); err != nil || head.Format < 1 {
		return m, fmt.Errorf("%w: its %s cannot be read", ErrDamaged, manifestName)
	}
	if head.Format > Format {
		return m, fmt.Errorf("the backup has format %d, written by version %.40q; this release reads up to %d: upgrade first", head.Format, head.Version, Format)
	}
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.DisallowUnknownFields() // a parameter of a newer release must not be dropped silently
	if err := dec.Decode(&m); err != nil {
		return m, fmt.Errorf("%s, written by version %.40q, was edited or needs a newer release: %w", manifestName, head.Version, err)
	}
	return m, nil
}

package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Format is the latest version of a backup's layout. That of a container without volumes has format 1, which earlier releases read.
const Format = 2

// FormatMerged is the layout in which imports travel. The root's tree holds the files of the volumes too, at their mount points, and later
// entries may replace or remove earlier ones.
const FormatMerged = 3

// StageAccepted is the progress that a node reports for such an archive once it has found nothing against the container. Only then is an
// original stopped.
const StageAccepted = "receiving files"

// The trees of an archive.
const (
	RootTree   = "rootfs"
	MemoryTree = "memory"
)

// VolumeTree is the tree of a volume. The root's name is empty.
func VolumeTree(name string) string {
	if name == "" {
		return RootTree
	}
	return "volumes/" + name
}

const (
	manifestName = "backup.json"
	checksumName = "checksum"
	maxManifest  = 1 << 20
	maxHead      = 3 << 20 // the manifest with its header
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
	// Volumes names those of the spec whose files follow the root's.
	Volumes []string `json:"volumes,omitempty"`
	// Host is where the processes in a memory archive ran.
	Host *cluster.Features `json:"host,omitempty"`
}

// ManifestOf describes c as of now. Whoever adds volumes lists them in Volumes.
func ManifestOf(c cluster.Container) Manifest {
	format := 1
	if len(c.Spec.Volumes) > 0 {
		format = 2
	}
	return Manifest{Format: format, Version: cluster.Version, Created: time.Now().UTC(), CTID: c.CTID, Name: c.Name, Spec: c.Spec}
}

func decodeManifest(raw []byte) (m Manifest, err error) {
	var head struct {
		Format  int
		Version string
	}
	if err := json.Unmarshal(raw, &head); err != nil || head.Format < 1 {
		return m, fmt.Errorf("%w: its %s cannot be read", ErrDamaged, manifestName)
	}
	if head.Format > FormatMerged {
		return m, fmt.Errorf("the backup has format %d, written by version %.40q; this release reads up to %d: upgrade first", head.Format, head.Version, FormatMerged)
	}
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.DisallowUnknownFields() // a parameter of a newer release must not be dropped silently
	if err := dec.Decode(&m); err != nil {
		return m, fmt.Errorf("%s, written by version %.40q, was edited or needs a newer release: %w", manifestName, head.Version, err)
	}
	for i, name := range m.Volumes {
		if v, ok := m.Spec.Volume(name); !ok || v.IsRoot() || slices.Contains(m.Volumes[:i], name) {
			return m, fmt.Errorf("%w: its %s lists the volume %.80q wrongly", ErrDamaged, manifestName, name)
		}
	}
	return m, nil
}

package checkpoint

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/prepared"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// preview is what the images of a running container will probably say.
type preview struct{ Mounts []mounts.Table }

const maxPreview = 512 << 10 // bytes

// Preview describes a running container for [Restorer.Expect]. It is nil for one with too many mounts.
func (e *Engine) Preview(ctx context.Context, c cluster.Container) ([]byte, error) {
	b, err := e.boxes.RunningBox(c)
	if err != nil {
		return nil, err
	}
	keys := map[string]string{}
	for _, m := range b.External() {
		keys[m.Destination] = m.Key
	}
	tables, err := look(ctx, e, b, func(context.Context) ([]mounts.Table, error) {
		g := e.guest(b, stableUnless(false))
		defer g.Close()
		return mounts.Preview(g, keys)
	})
	if err != nil || !prepared.Fits(tables) {
		return nil, err
	}
	var out bytes.Buffer
	if err := gob.NewEncoder(&out).Encode(preview{tables}); err != nil || out.Len() > maxPreview {
		return nil, err
	}
	return out.Bytes(), nil
}

// Expect makes the mounts that a preview lists. Restore checks them.
func (t *Restorer) Expect(data []byte) error {
	// What this host knows of shared files is out of date until the freeze.
	if len(data) == 0 || t.kill != nil || t.shared.prepared == nil || !t.has(criu.FeaturePreparedMounts) || len(t.box.SharedMountPoints()) > 0 {
		return nil
	}
	if len(data) > maxPreview {
		return fmt.Errorf("the preview has %d bytes, and the limit is %d", len(data), maxPreview)
	}
	var f preview
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&f); err != nil {
		return fmt.Errorf("read the preview: %w", err)
	}
	if err := t.keepRootFlags(f.Mounts); err != nil {
		return err
	}
	return t.shared.prepared.MakeMounts(f.Mounts, prepared.Sources{
		Root: t.boxes.Entrance(t.c.CTID), External: t.externalSources(), WholeOnly: slices.ContainsFunc(t.box.Volumes, storage.Volume.KeepsInodes),
	})
}

// checkMounts comes when the files and the images are final.
func (t *Restorer) checkMounts(images string) error {
	dropped, err := t.shared.prepared.CheckMounts(images)
	if dropped != nil {
		t.log.Info("mounts are made under the freeze", "why", dropped)
	} else if n := t.shared.prepared.Mounts(); n > 0 {
		t.log.Info("mounts were made before the freeze", "count", n)
	}
	return err
}

func (t *Restorer) keepRootFlags(tables []mounts.Table) error {
	flags, err := mounts.RootFlags(tables)
	if err != nil {
		return nil // the check of the images says what is wrong
	}
	return t.box.KeepRootFlags(flags)
}

// externalSources has, by key, this host's path for each external mount that the images may name.
func (t *Restorer) externalSources() map[string]string {
	all := map[string]string{}
	for _, e := range t.box.Restorable() {
		if e.Source != "" {
			all[e.Key] = e.Source
		}
	}
	return all
}

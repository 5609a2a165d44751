package standby

import (
	"errors"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// An image is cramped if a round does not fit into it although its result would, as when one file grows before another shrinks.
// The same round would fail again, so the image gets a successor.

// crampedTrees lists the replica's images in which the transfer has found no room, although the disk has some.
func (k *keeper) crampedTrees() (ids []string) {
	for _, t := range k.receivers {
		if slices.ContainsFunc(k.receivers, func(o rootcopy.Tree) bool { return o.Name != t.Name && errors.Is(t.Err(), o.Err()) }) {
			continue // it has only ended with the other
		}
		if v, _ := k.c.Spec.Volume(t.Name); v.Layout == cluster.LayoutImage && k.listed(t.Name) && rootsync.NoRoom(t.Err()) && k.hasRoom(v.Bytes) {
			ids = append(ids, k.trees[t.Name])
		}
	}
	return ids
}

func (r *replica) hasRoom(bytes uint64) bool {
	_, err := storage.CheckRoom(r.path(), bytes)
	return err == nil
}

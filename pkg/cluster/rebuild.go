package cluster

import "slices"

// UndoSnapshot names the snapshot in which a rebuild keeps the former root. The next rebuild replaces it.
const UndoSnapshot = "before-rebuild"

// flagUndo is among the [Requirements.Parameters] of a container whose new owner has to put its former root back.
const flagUndo = "undo of a cancelled rebuild"

// Origin is the template that a root was made from. Store format 6.
type Origin struct {
	Template string `json:"template"`
	Digest   string `json:"digest,omitempty"`
}

// Rebuild is the new root that a [TaskRestoreSnapshot] makes in the place of a snapshot's. Store format 6.
type Rebuild struct {
	Origin
	Image *Image `json:"image,omitempty"`
	// Force: go on although the former root has files where its image keeps data.
	Force bool `json:"force,omitempty"`
}

// Clone returns a deep copy; nil of nil.
func (r *Rebuild) Clone() *Rebuild {
	if r == nil {
		return nil
	}
	return &Rebuild{Origin: r.Origin, Image: r.Image.Clone(), Force: r.Force}
}

// Awaits returns the template that the container's node needs now; none if that is zero.
func (c Container) Awaits() Origin {
	switch {
	case c.Task.Open && c.Task.Rebuild != nil:
		return c.Task.Rebuild.Origin
	case c.State == ContainerCreating:
		return Origin{c.Spec.Template, c.Digest}
	}
	return Origin{}
}

// ReplacesOnlyRoot tells whether the container's task is a rebuild, or its undoing. The volumes stay, so it is shut down for that.
func (c Container) ReplacesOnlyRoot() bool {
	snap, _ := c.FindSnapshot(c.Task.Snapshot)
	return c.Task.Kind == TaskRestoreSnapshot && (c.Task.Rebuild != nil || snap.RootOnly)
}

// rootReplaced records the end of a [TaskRestoreSnapshot]. made is the snapshot that it has made if it is a rebuild.
func (c *Container) rootReplaced(made Snapshot) {
	restored, _ := c.FindSnapshot(c.Task.Snapshot)
	origin, snapshots := restored.Origin, slices.Clone(c.Snapshots)
	if r := c.Task.Rebuild; r != nil {
		made.Name, made.RootOnly, origin = UndoSnapshot, true, r.Origin
		snapshots = append(slices.DeleteFunc(snapshots, func(s Snapshot) bool { return s.RootOnly }), made)
	}
	if origin.Template == "" {
		return
	}
	for i, s := range snapshots {
		if s.Origin.Template == "" {
			snapshots[i].Origin = Origin{c.Spec.Template, c.Digest}
		}
	}
	c.Snapshots, c.Spec.Template, c.Digest = snapshots, origin.Template, origin.Digest
	c.SpecGen++
}

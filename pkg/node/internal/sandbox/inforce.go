package sandbox

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// A setting is a parameter that is applied only when it changes, and cannot be read back, since the guest may change it too. After a
// change that was applied in part the container's record does not tell what is in force, so each has a note, which lasts while the
// container runs. The note is null while the setting is being applied, and after that has failed.
type setting[T any] struct {
	name, what string
	of         func(cluster.Container) T
}

var (
	hostName = setting[string]{"hostname", "host name", guestnames.Hostname}
	managers = setting[cluster.Network]{"managers", "network parameters", func(c cluster.Container) cluster.Network { return c.Spec.Net }}
)

// BeginChange comes before any change of a running container. was is its record, which tells what is in force until the first one.
func (b *Box) BeginChange(was cluster.Container) error {
	return errors.Join(hostName.begin(b, was), managers.begin(b, was))
}

func (s setting[T]) file(b *Box) string {
	return filepath.Join(b.host.StateRoot(), b.CTID, s.name+".json")
}

func (s setting[T]) begin(b *Box, was cluster.Container) error {
	if sys.Exists(s.file(b)) {
		return nil
	}
	return sys.WriteJSON(s.file(b), s.of(was))
}

// pending tells whether the note has anything but b's value.
func (s setting[T]) pending(b *Box) bool {
	var noted *T
	err := sys.ReadJSON(s.file(b), &noted)
	return !errors.Is(err, fs.ErrNotExist) && (err != nil || noted == nil || !sameJSON(noted, s.of(b.Container)))
}

// update calls apply unless b's value is known to be in force. old counts too: an older agent keeps no notes.
func (s setting[T]) update(b *Box, old cluster.Container, apply func() error) error {
	if sameJSON(s.of(old), s.of(b.Container)) && !s.pending(b) {
		return nil
	}
	if err := sys.WriteJSON(s.file(b), nil); err != nil {
		return err
	}
	if err := apply(); err != nil {
		return err
	}
	return sys.WriteJSON(s.file(b), s.of(b.Container))
}

// blockers finds a value that is not in force. A restore would take it for applied.
func (s setting[T]) blockers(b *Box) ([]cluster.Blocker, error) {
	if !s.pending(b) {
		return nil, nil
	}
	return []cluster.Blocker{{Code: "host", Reason: "the last change of its " + s.what + " is not wholly applied",
		Remedy: "correct what 'show " + b.CTID + "' names and repeat the change, or " + carry.RestartRemedy}}, nil
}

func sameJSON(a, b any) bool {
	x, _ := json.Marshal(a) // parameters are stored as JSON
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}

package standby

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// A container may come to this host again while the disk with its earlier root is away. If that disk returns, the earlier root must not
// pass for the container. So the data directory gets a note, and the present disk that note's token.
type displaced struct {
	Token  string        `json:"token"`
	Record copies.Record `json:"record"` // of the earlier root
}

func (s *Store) displacedFile(ctid string) string {
	return filepath.Join(s.cfg.DataDir, "lib", "displaced", ctid+".json")
}

func (s *Store) tokenFile(ctid string) string { return s.path(".displaced", ctid+".json") }

// Displace gives up the claim of a missing root to its place. rec is its record, or nil if that has gone before.
func (s *Store) Displace(ctid string, rec *copies.Record) error {
	var note displaced
	if rec != nil {
		note.Record = *rec
	} else if sys.ReadJSON(s.displacedFile(ctid), &note) != nil {
		return nil
	}
	note.Token = rand.Text()
	for _, file := range []string{s.tokenFile(ctid), s.displacedFile(ctid)} {
		dir := filepath.Dir(file)
		if err := errors.Join(durable.MkdirAll(dir, 0o700), durable.SyncDir(filepath.Dir(dir))); err != nil {
			return err
		}
	}
	return errors.Join(sys.WriteJSON(s.tokenFile(ctid), note.Token), sys.WriteJSON(s.displacedFile(ctid), note))
}

// keepReturned sets aside the earlier roots whose disk is back.
func (s *Store) keepReturned() error {
	files, _ := filepath.Glob(s.displacedFile("*")) // the pattern is valid
	for _, file := range files {
		var note displaced
		var token string
		if sys.ReadJSON(file, &note) != nil {
			continue
		}
		ctid := note.Record.CTID
		if _ = sys.ReadJSON(s.tokenFile(ctid), &token); token == note.Token || !sys.IsCTID(ctid) || !sys.Exists(s.copies.RootDir(ctid)) {
			continue
		}
		if err := s.setAside(note.Record, ""); err != nil {
			return fmt.Errorf("an earlier root of %s has returned, and could not be set aside: %w", ctid, err)
		}
	}
	return nil
}

// Took tells whether the files of a copy have become a standby copy.
func (s *Store) Took(name cluster.CopyName) bool {
	held, kept := s.List()
	return slices.ContainsFunc(held, func(h cluster.HeldReplica) bool { return h.CopyName == name && h.Complete }) ||
		slices.ContainsFunc(kept, func(k cluster.KeptReport) bool { return k.CopyName == name })
}

// KeepLateVolumes gives the newest kept copy the volumes that have turned up in its former place.
func (s *Store) KeepLateVolumes(ctid string) error {
	_, kept := s.List()
	kept = slices.DeleteFunc(kept, func(k cluster.KeptReport) bool { return k.CTID != ctid })
	if len(kept) == 0 || sys.Exists(s.copies.ConfPath(ctid)) || sys.Exists(s.copies.RootDir(ctid)) || s.copies.Arriving(ctid) {
		return nil
	}
	newest := slices.MaxFunc(kept, func(a, b cluster.KeptReport) int { return cmp.Compare(a.Epoch, b.Epoch) })
	late, err := names(s.copies.VolumeDir(ctid))
	for _, name := range late {
		if to := filepath.Join(newest.Path, "volumes", name); !sys.Exists(to) {
			err = errors.Join(err, durable.MkdirAll(filepath.Dir(to), 0o700), sys.RenameDurably(filepath.Join(s.copies.VolumeDir(ctid), name), to))
		}
	}
	return err
}

package standby

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// move is one of the renames by which a copy changes its role. The container's root comes last, so that an order is repeated until all are done.
type move struct{ From, To string }

func (s *Store) movesFile(ctid string) string { return s.path(".moves", ctid+".json") }

// moveAll makes all renames or none: once they are noted, the next order or the next agent finishes them.
func (s *Store) moveAll(ctid string, moves []move) error {
	if err := errors.Join(sys.MakeDirs(0o700, s.path(".moves")), durable.SyncDir(s.path())); err != nil {
		return err
	}
	if err := sys.WriteJSON(s.movesFile(ctid), moves); err != nil {
		return err
	}
	_, err := s.finishMoves(ctid)
	return err
}

// finishMoves tells whether there were any.
func (s *Store) finishMoves(ctid string) (bool, error) {
	var moves []move
	if err := sys.ReadJSON(s.movesFile(ctid), &moves); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return true, err
	}
	for _, m := range moves {
		if !sys.Exists(m.From) {
			continue
		}
		dir := filepath.Dir(m.To)
		if err := errors.Join(durable.MkdirAll(dir, 0o700), durable.SyncDir(filepath.Dir(dir)), sys.RenameDurably(m.From, m.To)); err != nil {
			return true, fmt.Errorf("move the files of %s: %w", ctid, err)
		}
	}
	return true, errors.Join(os.Remove(s.movesFile(ctid)), durable.SyncDir(s.path(".moves")))
}

func (s *Store) finishAllMoves() error {
	files, err := names(s.path(".moves"))
	for _, name := range files {
		if ctid, ok := strings.CutSuffix(name, ".json"); ok && err == nil {
			_, err = s.finishMoves(ctid)
		}
	}
	return err
}

package storage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// templateLife is how long an unpacked template is kept after its last use.
const templateLife = time.Hour

type templates struct {
	base     string
	reflinks bool
	entries  sync.Map // *template by digest
}

type template struct {
	mu     sync.Mutex
	users  int
	expiry *time.Timer // nil: it is not unpacked
}

// Unpacker unpacks a template into an empty directory, with the container's root as the owner idBase.
type Unpacker func(dir string, idBase uint32) error

// Populate fills a new root of the dir layout from the template with that digest. Where there are reflinks, a template is unpacked once, and the roots
// share its blocks. If that fails, it is unpacked into the root itself.
func (s *Store) Populate(ctx context.Context, root, digest string, idBase uint32, unpack Unpacker) error {
	if !s.templates.reflinks || digest == "" {
		return unpack(root, idBase)
	}
	entry, _ := s.templates.entries.LoadOrStore(digest, &template{})
	t, dir := entry.(*template), filepath.Join(s.templates.base, filepath.Base(digest))
	if t.acquire(dir, unpack) != nil {
		return unpack(root, idBase)
	}
	defer t.release()
	return CopyTree(ctx, dir, root, Shift{To: idBase})
}

func (t *template) acquire(dir string, unpack Unpacker) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.expiry == nil {
		// The parent is closed: these files belong to the host's root, set-uid programs included.
		if err := errors.Join(fstree.RemoveAll(dir), os.MkdirAll(filepath.Dir(dir), 0o700), os.Mkdir(dir, 0o755)); err != nil {
			return err
		}
		if err := unpack(dir, 0); err != nil {
			return errors.Join(err, fstree.RemoveAll(dir))
		}
		t.expiry = time.AfterFunc(templateLife, func() { t.expire(dir) })
	}
	t.users++
	return nil
}

func (t *template) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.users--
	t.expiry.Reset(templateLife)
}

func (t *template) expire(dir string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.users == 0 {
		t.expiry = nil
		_ = fstree.RemoveAll(dir) // the next use or Sweep tries again
	}
}

// Sweep removes the templates that an earlier agent has unpacked. Call it before Populate.
func (s *Store) Sweep() error {
	s.templates.entries.Clear()
	return fstree.RemoveAll(s.templates.base)
}

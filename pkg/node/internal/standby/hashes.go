package standby

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// A cache begins with a line that names the boot in which it was written, and says whether it lasts beyond that. Only a complete replica's does:
// nothing changes its files but through an undo log. Last comes the wall clock's time of that boot. Caches without it may have wrong hashes of
// files that were mapped.

// bootedAt goes back when the clock is set back. Time stamps can then be given a second time.
func bootedAt() int64 { return time.Now().Add(-node.BootTime()).UnixMilli() }

const clockSlack = 500 // ms

func (s *Store) hashDir(ctid string) string { return s.path(".hashes", ctid) }

func (s *Store) hashFile(ctid, volume string) string {
	return filepath.Join(s.hashDir(ctid), "of-"+volume)
}

// loadHashes removes a cache that it does not accept, so that nobody does later.
func (s *Store) loadHashes(ctid, volume string, complete bool) (h *rootsync.Hashes) {
	f, err := os.Open(s.hashFile(ctid, volume))
	if err != nil {
		return nil
	}
	defer f.Close()
	in, boot, lasting, booted := bufio.NewReader(f), "", false, int64(0)
	if _, err := fmt.Fscanln(in, &boot, &lasting, &booted); err == nil && (boot == s.boot && bootedAt() > booted-clockSlack || lasting && complete) {
		h, _ = rootsync.LoadHashes(in) // it was not synced
	}
	if h == nil {
		_ = os.Remove(f.Name())
	}
	return h
}

func (s *Store) saveHashes(ctid, volume string, h *rootsync.Hashes, lasting bool) {
	file := s.hashFile(ctid, volume)
	_, err := storage.CheckRoom(s.path(), 0)
	if err == nil {
		err = os.MkdirAll(s.hashDir(ctid), 0o700)
	}
	var f *os.File
	if err == nil {
		f, err = os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	}
	if err == nil {
		_, err = fmt.Fprintln(f, s.boot, lasting, bootedAt())
		err = errors.Join(err, h.Save(f), f.Close())
	}
	if err != nil {
		_ = os.Remove(file)
		s.log.Info("hashes were not saved; the next transfer reads the files", "ctid", ctid, "err", err)
	}
}

// ForgetHashes removes a container's caches, unless this host has it or its replica.
func (s *Store) ForgetHashes(ctid string) error {
	if s.Has(ctid) || sys.Exists(s.copies.RootDir(ctid)) {
		return nil
	}
	return os.RemoveAll(s.hashDir(ctid))
}

// Cache has the hashes of a container that this host owns.
func (s *Store) Cache(ctid string) rootcopy.Cache { return cache{s, ctid} }

type cache struct {
	store *Store
	ctid  string
}

func (c cache) Load(volume string) *rootsync.Hashes {
	defer c.store.acquire(c.ctid).release()
	return c.store.loadHashes(c.ctid, volume, false)
}

func (c cache) Save(volume string, h *rootsync.Hashes) {
	if sys.Exists(c.store.copies.RootDir(c.ctid)) { // else it has moved away
		defer c.store.acquire(c.ctid).release()
		c.store.saveHashes(c.ctid, volume, h, false)
	}
}

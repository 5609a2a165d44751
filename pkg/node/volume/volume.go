package volume

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/nfs"
)

const (
	idFile      = "storage-id"
	ownerPrefix = "owner."
	stagingDir  = ".staging"
	trashDir    = ".trash"
)

// Storage is a directory that several hosts reach, as this host sees it.
type Storage struct {
	path string
	id   string
	node string
}

// Owner is who claimed a volume last.
type Owner struct {
	Node  string
	Epoch cluster.Epoch
}

// OwnedError says that somebody else has a volume.
type OwnedError struct {
	CTID  string
	Owner Owner         // who has it
	Epoch cluster.Epoch // that was asked for
}

func (e *OwnedError) Error() string {
	return fmt.Sprintf("the disk of %s belongs to node %s since epoch %d; epoch %d can't have it", e.CTID, e.Owner.Node, e.Owner.Epoch, e.Epoch)
}

// Open looks at a storage for the node with this name. The first to see an empty directory gives it its id.
func Open(path, node string) (*Storage, error) {
	fi, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("shared storage: %w", err)
	}
	if !fi.IsDir() {
		return nil, fmt.Errorf("shared storage: %s is not a directory", path)
	}
	if err := nfs.Revalidate(path); err != nil { // a volume that this host has once missed may be there now
		return nil, fmt.Errorf("shared storage: %w", err)
	}
	s := &Storage{path: path, node: node}
	for range 2 {
		b, err := os.ReadFile(filepath.Join(path, idFile))
		if err == nil && len(strings.TrimSpace(string(b))) >= 16 {
			s.id = strings.TrimSpace(string(b))
			return s, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("shared storage %s: its id can't be read: %w", path, err)
		}
		if err := s.put(idFile, randomName()+"\n"); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("shared storage %s: %w", path, err)
		}
	}
	return nil, fmt.Errorf("shared storage %s: its id vanishes", path)
}

// ID names the storage, the same on every host.
func (s *Storage) ID() string { return s.id }

// Path is where this host has the storage.
func (s *Storage) Path() string { return s.path }

// Root is the root of a container's volume.
func (s *Storage) Root(ctid string) string { return filepath.Join(s.volume(ctid), "root") }

func (s *Storage) volume(ctid string) string { return filepath.Join(s.path, ctid) }

// put makes a file with its content in one step; it fails with fs.ErrExist if there is one of that name.
func (s *Storage) put(name, content string) error {
	tmp := filepath.Join(s.path, filepath.Dir(name), "."+randomName())
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(tmp)
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Link(tmp, filepath.Join(s.path, name)); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(tmp))
}

// Owner returns who claimed a volume last. The error wraps fs.ErrNotExist if there is no such volume.
func (s *Storage) Owner(ctid string) (Owner, error) { return ownerIn(s.volume(ctid)) }

func ownerIn(dir string) (Owner, error) {
	var best Owner
	es, err := os.ReadDir(dir)
	if err != nil {
		return best, err
	}
	for _, e := range es {
		if n, ok := epochOf(e.Name()); ok && n > best.Epoch {
			b, err := os.ReadFile(filepath.Join(dir, e.Name()))
			if errors.Is(err, fs.ErrNotExist) {
				continue // a later claim has taken it away since
			}
			if err != nil {
				return best, err
			}
			best = Owner{strings.TrimSpace(string(b)), n}
		}
	}
	return best, nil
}

func epochOf(name string) (cluster.Epoch, bool) {
	digits, ok := strings.CutPrefix(name, ownerPrefix)
	n, err := strconv.ParseUint(digits, 10, 64)
	return cluster.Epoch(n), ok && err == nil
}

// Claim makes this node the owner of a volume for an epoch. It may be repeated. It fails with an [OwnedError] if another node has this
// epoch, or anybody a later one.
func (s *Storage) Claim(ctid string, epoch cluster.Epoch) error {
	dir := s.volume(ctid)
	name := filepath.Join(ctid, ownerPrefix+strconv.FormatUint(uint64(epoch), 10))
	// The claim first, then the look: of two who claim at the same time the one with the older epoch sees the other's.
	if err := s.put(name, s.node+"\n"); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("claim the disk of %s: %w", ctid, err)
	}
	owner, err := ownerIn(dir)
	if err != nil {
		return fmt.Errorf("claim the disk of %s: %w", ctid, err)
	}
	if owner.Epoch != epoch || owner.Node != s.node {
		return &OwnedError{ctid, owner, epoch}
	}
	es, err := os.ReadDir(dir)
	if err = errors.Join(err, s.Restrict(ctid)); err != nil {
		return fmt.Errorf("claim the disk of %s: %w", ctid, err)
	}
	for _, e := range es {
		if n, ok := epochOf(e.Name()); ok && n < epoch {
			if err := os.Remove(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("claim the disk of %s: %w", ctid, err)
			}
		}
	}
	return nil
}

// Restrict closes a volume to the hosts' users. Earlier releases made volumes that everybody could search.
func (s *Storage) Restrict(ctid string) error { return durable.Chmod(s.volume(ctid), 0o700) }

// Stage makes an empty volume that does not count yet, and returns the directory that is to be filled as its root.
func (s *Storage) Stage(ctid string, epoch cluster.Epoch) (root string, err error) {
	dir := s.stage(ctid, epoch)
	if err := fstree.RemoveAll(dir); err != nil {
		return "", err
	}
	root = filepath.Join(dir, "root")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Mkdir(root, 0o755)); err != nil {
		return "", fmt.Errorf("new disk for %s: %w", ctid, err)
	}
	return root, nil
}

func (s *Storage) stage(ctid string, epoch cluster.Epoch) string {
	return filepath.Join(s.path, stagingDir, fmt.Sprintf("%s.%d.%s", ctid, epoch, s.node))
}

// StagedRoot is the directory that [Storage.Stage] returns.
func (s *Storage) StagedRoot(ctid string, epoch cluster.Epoch) string {
	return filepath.Join(s.stage(ctid, epoch), "root")
}

// IsStage tells whether dir is named as the parent of a [Storage.StagedRoot].
func IsStage(dir string) bool {
	return filepath.Base(filepath.Dir(dir)) == stagingDir && strings.Contains(filepath.Base(dir), ".")
}

// Unstage removes what [Storage.Stage] made, if it was not published.
func (s *Storage) Unstage(ctid string, epoch cluster.Epoch) error {
	return fstree.RemoveAll(s.stage(ctid, epoch))
}

// Publish turns a staged volume into the container's, owned by this node. It may be repeated. What a container of this number has left
// whose epochs are all older is set aside, in .kept: nobody has ordered its removal.
func (s *Storage) Publish(ctid string, epoch cluster.Epoch) error {
	dir := s.stage(ctid, epoch)
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return s.Claim(ctid, epoch)
	}
	owner := ownerPrefix + strconv.FormatUint(uint64(epoch), 10)
	rel, err := filepath.Rel(s.path, dir)
	if err != nil {
		return err
	}
	if err := s.put(filepath.Join(rel, owner), s.node+"\n"); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("new disk for %s: %w", ctid, err)
	}
	if old, err := s.Owner(ctid); err == nil {
		if old.Epoch >= epoch {
			return &OwnedError{ctid, old, epoch}
		}
		if _, err := s.takeOut(ctid, old, ".kept"); err != nil {
			return err
		}
	}
	if err := os.Rename(dir, s.volume(ctid)); err != nil {
		return fmt.Errorf("new disk for %s: %w", ctid, err)
	}
	return durable.SyncDir(s.path)
}

// Remove removes a volume if this node owns it for just this epoch, or an older one; another's is left alone, with an [OwnedError].
func (s *Storage) Remove(ctid string, epoch cluster.Epoch) error {
	owner, err := s.Owner(ctid)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove the disk of %s: %w", ctid, err)
	}
	if owner.Node != s.node || owner.Epoch > epoch {
		return &OwnedError{ctid, owner, epoch}
	}
	return s.remove(ctid, owner)
}

func (s *Storage) remove(ctid string, was Owner) error {
	trash, err := s.takeOut(ctid, was, trashDir)
	if trash == "" {
		return err
	}
	if err := fstree.RemoveAll(trash); err != nil {
		return fmt.Errorf("remove the disk of %s: %w", ctid, err)
	}
	return nil
}

// takeOut moves the volume into a directory where nobody can claim it any more, and then looks whether somebody just had. to is empty
// unless it is there now.
func (s *Storage) takeOut(ctid string, was Owner, dir string) (to string, err error) {
	to = filepath.Join(s.path, dir, ctid+"."+randomName())
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return "", fmt.Errorf("remove the disk of %s: %w", ctid, err)
	}
	if err := os.Rename(s.volume(ctid), to); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		return "", fmt.Errorf("remove the disk of %s: %w", ctid, err)
	}
	now, err := ownerIn(to)
	if err != nil || now != was {
		if err == nil {
			err = &OwnedError{ctid, now, was.Epoch}
		}
		return "", errors.Join(err, os.Rename(to, s.volume(ctid)))
	}
	return to, nil
}

func randomName() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

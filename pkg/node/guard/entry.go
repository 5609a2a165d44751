package guard

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Entry is what the guard must know of a container to stop it.
type Entry struct {
	CTID   string `json:"ctid"`
	Cgroup string `json:"cgroup"`           // directory of the outer cgroup in the hierarchy that can freeze
	Device string `json:"device,omitempty"` // the host's end of its network device; empty: it has none
	MAC    string `json:"mac,omitempty"`
	// Attachment is the file that lists all its interfaces, which may change while it runs. Without the file, Device is the only one.
	Attachment string `json:"attachment,omitempty"`
	Storage    string `json:"storage,omitempty"` // a path on the file system that its root is on
	// Flat: the tasks are in Cgroup itself, which migrations freeze and thaw. So it is only cut off until it is killed. That is enough for one
	// that already runs, from this host's own disk.
	Flat  bool  `json:"flat,omitempty"`
	Order Order `json:"order,omitempty"`
	// Life is the boot time at which it was put under guard: a container that was started again is another one.
	Life time.Duration `json:"life"`
}

// Order is what happens to a container while the lease is valid.
type Order string

// The orders.
const (
	GoOn Order = ""
	Hold Order = "hold" // it stays frozen: the masters have not said that it may go on here
	Kill Order = "kill" // it has been another node's meanwhile
)

func entryDir(dir string) string           { return filepath.Join(dir, "ct") }
func entryPath(dir, ctid string) string    { return filepath.Join(entryDir(dir), ctid) }
func markPath(dir, mark, id string) string { return filepath.Join(dir, mark, id) }

// Marks that the guard leaves: the directories of empty files named by CTID.
const (
	markCut    = "cut"    // its network was cut by a guard, not by a migration
	markKilled = "killed" // it ended because the lease had
)

func makeDirs(dir string) error {
	for _, d := range []string{"ct", markCut, markKilled} {
		if err := os.MkdirAll(filepath.Join(dir, d), 0o700); err != nil {
			return err
		}
	}
	return nil
}

func marked(dir, mark, ctid string) bool {
	_, err := os.Lstat(markPath(dir, mark, ctid))
	return err == nil
}

func mark(dir, mark, ctid string) error {
	return os.WriteFile(markPath(dir, mark, ctid), nil, 0o600)
}

func unmark(dir, mark, ctid string) error {
	if err := os.Remove(markPath(dir, mark, ctid)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func writeEntry(dir string, e Entry) error {
	b, err := json.Marshal(e)
	if err != nil {
		return err
	}
	tmp := filepath.Join(entryDir(dir), "."+e.CTID)
	if err := os.WriteFile(tmp, b, 0o600); err != nil {
		return err
	}
	return os.Rename(tmp, entryPath(dir, e.CTID))
}

func readEntry(dir, ctid string) (Entry, error) {
	var e Entry
	b, err := os.ReadFile(entryPath(dir, ctid))
	if err != nil {
		return e, err
	}
	return e, json.Unmarshal(b, &e)
}

func readEntries(dir string) (map[string]Entry, error) {
	es, err := os.ReadDir(entryDir(dir))
	if err != nil {
		return nil, err
	}
	all := make(map[string]Entry, len(es))
	for _, f := range es {
		if strings.HasPrefix(f.Name(), ".") {
			continue
		}
		e, err := readEntry(dir, f.Name())
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		all[e.CTID] = e
	}
	return all, nil
}

package cgroup

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/meminfo"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

const (
	lowFile = "memory.low"
	// ancestorsPeriod is how often the cgroups above the containers are looked at: systemd resets its own at each reload.
	ancestorsPeriod = 15 * time.Second
)

// protection is what [Tree.Protect] has written.
type protection struct {
	written   map[string]inventory.Guarantee // by CTID
	ancestors time.Time
	failed    bool // the last look at those
	ignored   bool // the kernel has no soft limits
}

// Protect has the kernel take memory from containers beyond their guarantee first. It writes only what has changed, and reports a failure once.
// It is for one goroutine.
func (t *Tree) Protect(all []inventory.Guarantee) (err error) {
	p, now := &t.protected, make(map[string]inventory.Guarantee, len(all))
	var sum uint64
	for _, g := range all {
		if now[g.CTID], sum = g, sum+g.Bytes; p.written[g.CTID] != g {
			err = errors.Join(err, t.protect(g))
		}
	}
	changed := !maps.Equal(p.written, now)
	if p.written = now; !cgroups.IsCgroup2UnifiedMode() || !changed && time.Since(p.ancestors) < ancestorsPeriod {
		return err
	}
	// The host's own programs are protected by nothing, and would lose all their pages first.
	total, _, unread := meminfo.Read()
	if unread == nil {
		unread = protectAncestors(Mount, t.parent, min(sum, uint64(cluster.MemoryCritical*float64(total))))
	}
	if !p.failed {
		err = errors.Join(err, unread)
	}
	p.ancestors, p.failed = time.Now(), unread != nil
	return err
}

// protect sets memory.low, or on cgroup v1 the soft limit, which counts only where it is below the limit.
func (t *Tree) protect(g inventory.Guarantee) error {
	value := strconv.FormatUint(g.Bytes, 10)
	if cgroups.IsCgroup2UnifiedMode() {
		dir := filepath.Join(Mount, t.Path(g.CTID))
		if nested, _ := t.nested.Load(g.CTID); nested == true {
			return errors.Join(set(dir, lowFile, value), set(filepath.Join(dir, innerCgroup), lowFile, value))
		}
		return set(dir, lowFile, value)
	}
	const softLimit = "memory.soft_limit_in_bytes"
	dir := filepath.Join(Mount, "memory", t.Path(g.CTID))
	if g.Bytes == g.Limit {
		if sys.ReadNumber(filepath.Join(dir, softLimit)) > cluster.MaxBytes { // the kernel logs a write as deprecated
			return nil
		}
		value = "-1"
	}
	if t.protected.ignored {
		return nil
	}
	err := set(dir, softLimit, value)
	if t.protected.ignored = err == nil && value != "-1" && sys.ReadNumber(filepath.Join(dir, softLimit)) > cluster.MaxBytes; t.protected.ignored {
		return errors.New("this kernel ignores the soft limits of cgroup v1; boot the host with cgroup v2")
	}
	return err
}

// set writes a file of a cgroup, unless that is gone.
func set(dir, file, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY|os.O_TRUNC, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// protectAncestors gives the parent of the containers so many bytes: a cgroup is protected only as far as all above it are. Each of those
// gets what its children have together. More would protect whatever else runs below it, so a higher value is left only if somebody else has set it.
func protectAncestors(root, parent string, bytes uint64) error {
	dir := filepath.Join(root, parent)
	was := low(dir)
	for dir != root {
		if low(dir) != bytes {
			if err := set(dir, lowFile, strconv.FormatUint(bytes, 10)); err != nil {
				return err
			}
		}
		above := filepath.Dir(dir)
		var others uint64
		entries, _ := os.ReadDir(above) // without them it is less protected
		for _, e := range entries {
			if sibling := filepath.Join(above, e.Name()); e.IsDir() && sibling != dir {
				others = min(others+low(sibling), cluster.MaxBytes)
			}
		}
		has, ours := low(above), was+others
		if bytes = low(dir) + others; has != ours {
			bytes = max(bytes, has)
		}
		dir, was = above, has
	}
	return nil
}

func low(dir string) uint64 {
	b, _ := os.ReadFile(filepath.Join(dir, lowFile)) // a cgroup without the controller has none
	text := strings.TrimSpace(string(b))
	if text == "max" {
		return cluster.MaxBytes
	}
	return sys.Number(text)
}

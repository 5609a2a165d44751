package carry

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Target runs the units on the host that receives the container.
type Target struct {
	mu           sync.Mutex // CRIU's hooks can outlive a cancelled restore
	guest        *Guest
	known, units []Unit
	inventory    []string
	twins        *twinUnits // nil: an ordinary restore
}

// Prepare does the work that needs nothing of the source.
func Prepare(g *Guest, units []Unit) (*Target, error) {
	g.Still = true
	return &Target{guest: g, known: units}, each(g, units, Preparer.Prepare)
}

// Load reads what the source has saved. An agent without units saves nothing, and then no unit runs here.
func (t *Target) Load(images string) error {
	raw, err := os.ReadFile(filepath.Join(images, Image))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return t.decode(raw)
}

func (t *Target) decode(raw []byte) error {
	dec := gob.NewDecoder(bytes.NewReader(raw))
	var h header
	if err := dec.Decode(&h); err != nil {
		return fmt.Errorf("%s: %w", Image, err)
	}
	if i := slices.IndexFunc(h.Features, func(f string) bool { return !t.guest.CRIUHas(f) }); i >= 0 {
		return fmt.Errorf("the processes were saved by a CRIU with the feature %q, which this host's lacks: install this release's vzcluster-criu", h.Features[i])
	}
	names := Names(t.known)
	for _, name := range h.Units {
		i := slices.Index(names, name)
		if i < 0 {
			return fmt.Errorf("%s: this agent cannot restore %q", Image, name)
		}
		t.units = append(t.units, t.known[i])
	}
	t.inventory = h.Inventory
	return each(t.guest, t.units, func(u Restorer) error { return dec.Decode(u) })
}

// Decode gives units what a source has saved, without a restore.
func Decode(g *Guest, units []Unit, image []byte) error {
	return (&Target{guest: g, known: units}).decode(image)
}

// Has tells whether the source has sent a unit.
func (t *Target) Has(u Unit) bool { return slices.Contains(Names(t.units), u.Name()) }

// Enter prepares [Guest.Inside] while the restored init waits. Later on CRIU has init visit the nested IPC namespaces.
func (t *Target) Enter(init int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.guest.Init = init
	return t.guest.Inside(func() error { return nil })
}

// Restore runs one stage. After [Held] it compares the inventory with the source's.
func (t *Target) Restore(init int, stage Stage) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.guest.Init = init
	if stage > Held {
		t.guest.twins = nil
	}
	if stage != Held {
		t.guest.Refresh()
	}
	if err := each(t.guest, t.running(stage), func(u Restorer) error { return u.Restore(t.guest, stage) }); err != nil || stage != Held {
		return err
	}
	have, err := inventory(t.guest, t.units)
	if err != nil {
		return err
	}
	return compare(t.inventory, have)
}

func compare(want, have []string) error {
	count := make(map[string]int, len(have))
	for _, line := range have {
		count[line]++
	}
	var missing []string
	for _, line := range want {
		if count[line]--; count[line] < 0 {
			missing = append(missing, line)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("the restored container lacks %d item(s) of the original: %s", len(missing), strings.Join(missing[:min(len(missing), 5)], "; "))
}

// Close ends the migration on the target. t may be nil.
func (t *Target) Close() {
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.guest.Close()
	}
}

package sequence

import (
	"maps"
	"slices"
	"testing"
	"time"
)

// files is the content of a volume: each file's value. A volume that does not exist has no files.
type files map[string]string

// version is a content that a volume has had.
type version struct {
	files files
	until time.Time // from when it is known to be outdated; zero: the volume may have it now
}

// history has all versions of a volume. Several are possible at once after a command with an unknown outcome, or an announced loss.
type history []version

func (h history) possible() (all []files) {
	for _, v := range h {
		if v.until.IsZero() {
			all = append(all, v.files)
		}
	}
	return all
}

func (h history) permits(f files) bool {
	return slices.ContainsFunc(h.possible(), func(g files) bool { return maps.Equal(f, g) })
}

// become adds possible contents. If the change is certain, no other remains possible.
func (h *history) become(certain bool, contents ...files) {
	for i, v := range *h {
		if certain && v.until.IsZero() {
			(*h)[i].until = time.Now()
		}
	}
	for _, f := range contents {
		if !h.permits(f) {
			*h = append(*h, version{files: f})
		}
	}
}

// rewind permits every content that the volume has had since a time.
func (h *history) rewind(to time.Time) {
	for _, v := range *h {
		if !v.until.Before(to) {
			h.become(false, v.files)
		}
	}
}

// mountPoints are the directories in which a guest has the files of each volume.
var mountPoints = map[string]string{"root": "/root/data", "v1": "/v1", "v2": "/v2"}

// saved is what a snapshot or a backup may hold of each of its volumes.
type saved map[string][]files

// guest is what the operator may expect of a container, from all that the commands have answered.
type guest struct {
	name, ctid string
	volumes    map[string]*history
	snapshots  map[string]saved
	backups    []saved // any of them may be the newest
	backedUp   bool    // a backup has succeeded

	places  []string // the nodes that may have its current files
	exposed bool     // the disk of one of them was destroyed
	doomed  bool     // its destruction was ordered

	seen       time.Time // when its files were last read
	replica    string    // this node was said to have all that was written before replicated
	replicated time.Time
	failedOver time.Time // the latest failover that the model knows
}

func newGuest(name, ctid string) *guest {
	g := &guest{name: name, ctid: ctid, volumes: map[string]*history{}, snapshots: map[string]saved{}}
	for v := range mountPoints {
		g.volumes[v] = &history{{}}
	}
	return g
}

func (g *guest) rewind(to time.Time) {
	for _, h := range g.volumes {
		h.rewind(to)
	}
}

// save returns the listed volumes, and all others that must have files.
func (g *guest) save(listed []string) saved {
	s := saved{}
	for v, h := range g.volumes {
		if slices.Contains(listed, v) || !h.permits(nil) {
			s[v] = h.possible()
		}
	}
	return s
}

// restore gives the listed volumes the content of one of the sources. A volume that the source lacks stays.
func (g *guest) restore(certain bool, listed []string, sources ...saved) {
	for _, v := range listed {
		var contents []files
		inAll := len(sources) > 0
		for _, s := range sources {
			contents, inAll = append(contents, s[v]...), inAll && s[v] != nil
		}
		g.volumes[v].become(certain && inAll, contents...)
	}
}

func TestModel(t *testing.T) {
	contents := []files{nil, {"f": "1"}, {"f": "2"}, {"f": "3"}}
	g := newGuest("a", "101")
	h := g.volumes["v1"]
	expect := func(after string, want ...int) {
		t.Helper()
		for i, f := range contents {
			if h.permits(f) != slices.Contains(want, i) {
				t.Fatalf("after %s the model permits %v", after, h.possible())
			}
		}
	}
	without := g.save(nil)
	h.become(true, contents[1])
	with := g.save(nil)
	h.become(false, contents[2])
	expect("a write without an answer", 1, 2)
	h.become(true, contents[2])
	round := time.Now()
	h.become(true, contents[3])
	expect("a write", 3)
	g.rewind(round)
	expect("a failover", 2, 3)
	g.restore(true, []string{"v1"}, without)
	expect("a rollback to before the volume", 2, 3)
	g.restore(true, []string{"v1"}, with)
	expect("a rollback", 1)
}

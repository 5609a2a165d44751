package lazypages

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
)

// TestBegunEarly: whatever comes after an image of pages was begun, it is in the end as one that was made in one go.
func TestBegunEarly(t *testing.T) {
	const most = 1200 // pages: more than two blocks
	base := t.TempDir()
	n := 0
	rapid.Check(t, func(t *rapid.T) {
		n++
		dir := filepath.Join(base, fmt.Sprint(n))
		images := filepath.Join(dir, "come")
		check := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		check(os.MkdirAll(images, 0o700))
		defer os.RemoveAll(dir)
		store, err := pagestore.Create(filepath.Join(dir, "store"), 2*most*pageSize)
		check(err)
		defer store.Remove()
		known := map[uint64]bool{}
		put := func(first, pages uint64, content byte) {
			for i := range pages {
				known[first+i] = true
			}
			r := memory.Run{Space: memory.Space{ID: 7}, First: first, Pages: pages}
			if content > 0 {
				r.Content = bytes.Repeat([]byte{content}, int(pages*pageSize))
			}
			check(store.Put(r))
		}
		change := func(label string) {
			for range rapid.IntRange(0, 6).Draw(t, label) {
				first := rapid.Uint64Range(0, most-1).Draw(t, "first")
				put(first, rapid.Uint64Range(1, min(80, most-first)).Draw(t, "pages"), rapid.ByteRange(0, 3).Draw(t, "content"))
			}
		}
		whole := func(name string) *Whole {
			work := filepath.Join(dir, name)
			check(os.Mkdir(work, 0o700))
			w, err := NewWhole(work, store)
			check(err)
			return w
		}
		put(rapid.Uint64Range(0, 5).Draw(t, "expected from"), rapid.Uint64Range(1, most-5).Draw(t, "expected"), 1)
		early, late := whole("early"), whole("late")
		if rapid.Bool().Draw(t, "expect") {
			check(early.Expect())
		}
		change("before")
		m := pagemap.Map{PagesID: 3}
		for at := rapid.Uint64Range(0, 9).Draw(t, "gap"); at < most; at += rapid.Uint64Range(0, 300).Draw(t, "gap") {
			pages := rapid.Uint64Range(1, min(300, most-at)).Draw(t, "length")
			m.Entries = append(m.Entries, pagemap.Entry{Address: at * pageSize, Pages: pages, Flags: pagemap.Present})
			at += pages
		}
		image := filepath.Join(images, "pagemap-7.img")
		check(m.Write(image))
		if rapid.Bool().Draw(t, "the pagemap comes early") {
			check(early.Begin(image))
			if len(early.early) != 1 {
				t.Fatal("nothing was begun")
			}
		}
		change("after")
		for _, e := range m.Entries { // nothing is missing in the end
			for page := e.Address / pageSize; page < e.Address/pageSize+e.Pages; page++ {
				if !known[page] {
					put(page, 1, 2)
				}
			}
		}
		check(store.Seal())
		check(early.Complete(images, store))
		check(late.Complete(images, store))
		if out, err := exec.Command("diff", "-r", early.Images(), late.Images()).CombinedOutput(); err != nil {
			t.Fatalf("%s", out)
		}
	})
}

// A source may say anything of a process's pages.
func TestBeginRefuses(t *testing.T) {
	for name, entries := range map[string][]pagemap.Entry{
		"overlap":  {{Address: 0, Pages: 2}, {Address: pageSize, Pages: 1}},
		"too many": {{Address: 0, Pages: 1 << 60}},
		"too high": {{Address: 1 << 60, Pages: 1}},
		"overflow": {{Address: pageSize, Pages: 1<<52 - 1}},
	} {
		dir := t.TempDir()
		store, err := pagestore.Create(filepath.Join(dir, "store"), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		w, err := NewWhole(dir, store)
		if err != nil {
			t.Fatal(err)
		}
		image := filepath.Join(dir, "pagemap-7.img")
		if err := (pagemap.Map{Entries: entries}).Write(image); err != nil {
			t.Fatal(err)
		}
		if w.Begin(image) == nil {
			t.Errorf("%s: accepted", name)
		}
		if left, _ := os.ReadDir(w.Images()); len(left) > 0 {
			t.Errorf("%s: left %v", name, left)
		}
	}
}

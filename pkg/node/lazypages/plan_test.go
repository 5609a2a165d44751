package lazypages

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"pgregory.net/rapid"
)

// CRIU gets the content of what it has to restore itself; the rest is planned, never across the end of a mapping; and nothing may be missing.
func TestPlan(t *testing.T) {
	dir := t.TempDir()
	images := filepath.Join(dir, "images")
	if err := os.Mkdir(images, 0o700); err != nil {
		t.Fatal(err)
	}
	page := func(n uint64) uint64 { return n * pageSize }
	entry := func(address, pages uint64, flags uint32) pagemap.Entry {
		return pagemap.Entry{Address: address, Pages: pages, Flags: flags}
	}
	both := uint32(pagemap.Lazy | pagemap.Present)
	m := pagemap.Map{PagesID: 3, Entries: []pagemap.Entry{entry(page(10), 4, both), entry(page(20), 2, pagemap.Present), entry(page(30), 1, both)}}
	shm := pagemap.Map{PagesID: 4, Entries: []pagemap.Entry{entry(0, 1, both)}}
	if err := m.Write(filepath.Join(images, "pagemap-7.img")); err != nil {
		t.Fatal(err)
	}
	if err := shm.Write(filepath.Join(images, "pagemap-shmem-9.img")); err != nil {
		t.Fatal(err)
	}
	// Two mappings side by side, from page 10 to 12 and to 25, and one from page 30: mm.img by hand.
	mm := []byte{0x19, 0x43, 0x56, 0x54, 0x20, 0x28, 0x49, 0x57, 26, 0, 0, 0}
	for _, a := range [][2]uint64{{10, 12}, {12, 25}, {30, 31}} {
		mm = append(mm, 14<<3|2, 0, 1<<3)
		at := len(mm)
		for i, v := range a {
			if i == 1 {
				mm = append(mm, 2<<3)
			}
			for v = page(v); v >= 0x80; v >>= 7 {
				mm = append(mm, byte(v)|0x80)
			}
			mm = append(mm, byte(v))
		}
		mm = append(mm, 3<<3, 0, 4<<3, 0, 5<<3, 0, 7<<3, 0, 8<<3, 0) // the other required fields
		mm = append(mm, 6<<3, 0x22)                                  // private, anonymous
		mm[at-2] = byte(len(mm) - at + 1)
	}
	mm[8] = byte(len(mm) - 12)
	if err := os.WriteFile(filepath.Join(images, "mm-7.img"), mm, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, missing := range []uint64{0, 13, 20, 30, 99} { // 99 stands for the segment's page
		s, err := pagestore.Create(filepath.Join(dir, "store"), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range []uint64{10, 11, 12, 13, 20, 21, 30, 99} {
			r := memory.Run{Space: memory.Space{ID: 7}, First: p, Pages: 1, Content: bytes.Repeat([]byte{byte(p)}, pageSize)}
			if p == 99 {
				r.Space, r.First = memory.Space{ID: 9, Shared: true}, 0
			}
			if p == 21 {
				r.Content = nil
			}
			if p != missing {
				if err := s.Put(r); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := s.Seal(); err != nil {
			t.Fatal(err)
		}
		to := filepath.Join(dir, "complete")
		if err := makeEmpty(to); err != nil {
			t.Fatal(err)
		}
		b, write, err := makePlan(images, s, nil, to, nil, 0)
		if (err == nil) != (missing == 0) {
			t.Fatalf("without page %d: %v", missing, err)
		}
		if err == nil {
			if err := write(); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Remove(); err != nil {
			t.Fatal(err)
		}
		if missing != 0 {
			continue
		}
		file := filepath.Join(dir, "plan")
		if err := os.WriteFile(file, b, 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := readPlan(file)
		want := plan{7: {{page(10), page(12), page(10), false, false}, {page(12), page(14), page(12), false, false}, {page(30), page(31), page(30), false, false}}}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("planned %v, %v\nwant    %v", got, err, want)
		}
		for name, want := range map[string][]byte{"pages-3.img": append(bytes.Repeat([]byte{20}, pageSize), make([]byte, pageSize)...), "pages-4.img": bytes.Repeat([]byte{99}, pageSize)} {
			if got, err := os.ReadFile(filepath.Join(to, name)); err != nil || !bytes.HasPrefix(got, want) {
				t.Errorf("%s has %d bytes, %v", name, len(got), err)
			}
		}
		flags := []uint32{}
		if m, err = pagemap.Read(filepath.Join(to, "pagemap-7.img")); err != nil {
			t.Error(err)
		}
		for _, e := range m.Entries {
			flags = append(flags, e.Flags)
		}
		if !reflect.DeepEqual(flags, []uint32{pagemap.Lazy, pagemap.Present, pagemap.Lazy}) {
			t.Errorf("flags %v", flags)
		}
	}
	// Pages that are said to come later must be in mappings where somebody waits for them.
	if err := os.WriteFile(filepath.Join(images, "mm-7.img"), bytes.ReplaceAll(mm, []byte{6 << 3, 0x22}, []byte{6 << 3, 0x02}), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := pagestore.Create(filepath.Join(dir, "store"), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []memory.Run{{Space: memory.Space{ID: 7}, First: 10, Pages: 21}, {Space: memory.Space{ID: 9, Shared: true}, Pages: 1}} {
		if err := s.Put(p); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Seal(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := makePlan(images, s, nil, t.TempDir(), nil, 0); err == nil || !strings.Contains(err.Error(), "can't come later") {
		t.Errorf("pages of a file were planned for later: %v", err)
	}
}

// What was written to is filled first, and with it no more than the chunks that it is in.
func TestHotChunks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &planner{areas: []pagemap.Area{{Start: 7 * pageSize, End: 1 << 40}}}
		hot := map[uint64]bool{} // by page
		at := uint64(7)
		for range rapid.IntRange(1, 30).Draw(t, "runs") {
			at += rapid.Uint64Range(0, 1).Draw(t, "hole") * rapid.Uint64Range(0, 40).Draw(t, "pages missing")
			n, h := rapid.Uint64Range(1, 40).Draw(t, "pages"), rapid.Bool().Draw(t, "hot")
			p.addLazy(at*pageSize, (at+n)*pageSize, h)
			for i := range n {
				hot[at+i] = h
			}
			at += n
		}
		end, pages := uint64(0), 0
		for _, s := range p.lazy {
			if s.start < end || s.start >= s.end || s.image != s.start {
				t.Fatalf("out of order: %v", p.lazy)
			}
			end = s.end
			warm := map[uint64]bool{}
			for page := s.start / pageSize; page < s.end/pageSize; page++ {
				h, there := hot[page]
				if !there || h && !s.hot {
					t.Fatalf("page %d: there %v, hot %v in %v", page, there, h, p.lazy)
				}
				warm[page*pageSize/chunk] = warm[page*pageSize/chunk] || h
				pages++
			}
			for c, h := range warm {
				if s.hot && !h {
					t.Fatalf("nothing in chunk %d is hot: %v", c, p.lazy)
				}
			}
		}
		if pages != len(hot) {
			t.Fatalf("%d pages of %d", pages, len(hot))
		}
	})
}

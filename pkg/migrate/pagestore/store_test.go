package pagestore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"pgregory.net/rapid"
)

func newStore(t interface {
	Fatal(...any)
}, dir string, limit uint64) *Store {
	s, err := Create(filepath.Join(dir, "store"), limit)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func pageOf(b byte) []byte { return bytes.Repeat([]byte{b}, pageSize) }

// What was put last is what is read, here and by another process, whatever was put before.
func TestKeepsTheLastOfEachPage(t *testing.T) {
	dir := t.TempDir()
	type place struct {
		memory.Space
		page uint64
	}
	rapid.Check(t, func(t *rapid.T) {
		s := newStore(t, dir, 64*pageSize)
		defer s.Remove()
		spaces := []memory.Space{{ID: 1}, {ID: 2}, {Shared: true, ID: 1}}
		want := map[place]byte{}
		for range rapid.IntRange(1, 40).Draw(t, "calls") {
			sp := rapid.SampledFrom(spaces).Draw(t, "space")
			first := rapid.Uint64Range(0, 7).Draw(t, "page") + rapid.SampledFrom([]uint64{0, 508, 1 << 35}).Draw(t, "base")
			content := rapid.SliceOfN(rapid.ByteRange(0, 4), 1, 8).Draw(t, "content")
			r := memory.Run{Space: sp, First: first, Pages: uint64(len(content))}
			if rapid.Bool().Draw(t, "zero") {
				clear(content)
			} else {
				for _, c := range content {
					r.Content = append(r.Content, pageOf(c)...)
				}
			}
			if err := s.Put(r); err != nil {
				t.Fatal(err)
			}
			for i, c := range content {
				want[place{sp, first + uint64(i)}] = c
			}
		}
		for page := range uint64(leafPages + 16) {
			got := pageOf(9)
			c, there := want[place{spaces[0], page}]
			if err := s.Read(spaces[0].ID, page, got); (err == nil) != there || there && !bytes.Equal(got, pageOf(c)) {
				t.Fatalf("page %d is read as %d, %v; want %d, %v", page, got[0], err, c, there)
			}
		}
		if err := s.Seal(); err != nil {
			t.Fatal(err)
		}
		o, err := Open(s.Path())
		if err != nil {
			t.Fatal(err)
		}
		defer o.Close()
		if err := o.Verify(); err != nil {
			t.Fatal(err)
		}
		for _, st := range []*Store{s, o} {
			for _, sp := range spaces {
				for _, base := range []uint64{0, 500, 1<<35 - 3} {
					at := base
					for r := range st.Runs(sp, base, 30) {
						if r.First != at || r.N == 0 || r.Data != nil && uint64(len(r.Data)) != r.N*pageSize {
							t.Fatalf("run %d+%d of %d bytes at %d", r.First, r.N, len(r.Data), at)
						}
						for i := range r.N {
							c, there := want[place{sp, at}]
							switch {
							case there == r.Missing:
								t.Fatalf("page %d of %v: missing %v", at, sp, r.Missing)
							case there && r.Data == nil && c != 0, there && r.Data != nil && c == 0 && !sp.Shared:
								t.Fatalf("page %d of %v: %d, zeros %v", at, sp, c, r.Data == nil)
							case r.Data != nil && !bytes.Equal(r.Data[i*pageSize:(i+1)*pageSize], pageOf(c)):
								t.Fatalf("page %d of %v is not all %d", at, sp, c)
							}
							at++
						}
					}
					if at != base+30 {
						t.Fatalf("the runs end at %d", at)
					}
				}
			}
		}
	})
}

func put(s *Store, id, first int, content []byte) error {
	return s.Put(memory.Run{Space: memory.Space{ID: uint64(id)}, First: uint64(first), Pages: uint64(len(content) / pageSize), Content: content})
}

func TestSideBySide(t *testing.T) {
	const streams, pages = 4, 500
	s := newStore(t, t.TempDir(), streams*pages*pageSize)
	defer s.Remove()
	content := func(stream, round, page int) []byte {
		b := make([]byte, pageSize)
		rand.NewChaCha8([32]byte{byte(stream), byte(round), byte(page), byte(page >> 8)}).Read(b)
		return b
	}
	for round := 1; round <= 2; round++ {
		var wg sync.WaitGroup
		for st := range streams {
			wg.Go(func() {
				for p := 0; p < pages; p += round { // the second round has every other page
					if err := put(s, st, p, content(st, round, p)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
	}
	if err := s.Seal(); err != nil {
		t.Fatal(err)
	}
	for st := range streams {
		for r := range s.Runs(memory.Space{ID: uint64(st)}, 0, pages) {
			for i := range r.N {
				p := int(r.First + i)
				round := 2 - p%2
				if r.Missing || r.Changed != (round == 2) || !bytes.Equal(r.Data[i*pageSize:(i+1)*pageSize], content(st, round, p)) {
					t.Fatalf("stream %d, page %d: changed %v, missing %v, or other content", st, p, r.Changed, r.Missing)
				}
			}
		}
	}
}

// Zeros take no room, nor does what is there already; room that is given back is used again; and there is an end to it.
func TestRoom(t *testing.T) {
	s := newStore(t, t.TempDir(), 3*pageSize)
	defer s.Remove()
	for i := range 100 {
		if err := errors.Join(put(s, 0, i, pageOf(byte(i%4))), s.Put(memory.Run{First: uint64(1000 * i), Pages: 1})); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.Bytes(); got != 3*pageSize {
		t.Errorf("%d bytes for 3 different pages", got)
	}
	for i := range 100 { // what is not used any more makes room for something new
		if err := put(s, 0, i, pageOf(1+byte(i/99)*3)); err != nil {
			t.Fatalf("page %d: %v", i, err)
		}
	}
	s2 := newStore(t, t.TempDir(), 2*pageSize)
	defer s2.Remove()
	err := put(s2, 0, 0, append(append(pageOf(1), pageOf(2)...), pageOf(3)...))
	if !errors.Is(err, ErrFull) {
		t.Errorf("three pages in a store for two: %v", err)
	}
	if err := s2.Seal(); err == nil {
		t.Error("a store that lacks pages can be sealed")
	}
}

func TestDamage(t *testing.T) {
	s := newStore(t, t.TempDir(), 1<<20)
	defer s.Remove()
	if _, err := Open(s.Path()); err == nil {
		t.Error("a store can be opened before it is sealed")
	}
	if err := errors.Join(put(s, 0, 0, append(pageOf(1), pageOf(2)...)), s.Seal()); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(s.Path())
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; at < len(whole); at += 1 + at%97 {
		b := bytes.Clone(whole)
		b[at] ^= 1
		file := filepath.Join(t.TempDir(), "damaged")
		if err := os.WriteFile(file, b, 0o600); err != nil {
			t.Fatal(err)
		}
		o, err := Open(file)
		if err == nil {
			err = o.Verify()
			o.Close()
		}
		if err == nil {
			t.Fatalf("byte %d is another one, and nobody noticed", at)
		}
	}
	if err := os.Truncate(s.Path(), int64(len(whole)-1)); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(s.Path()); err == nil {
		t.Error("half a store can be opened")
	}
}

func BenchmarkPut(b *testing.B) {
	const batch = 64
	content := make([]byte, batch*pageSize)
	rand.NewChaCha8([32]byte{}).Read(content)
	s, err := Create(filepath.Join("/dev/shm", "vz-bench-store"), 1<<30)
	if err != nil {
		b.Fatal(err)
	}
	defer s.Remove()
	b.SetBytes(int64(len(content)))
	for i := range b.N {
		for p := range batch {
			content[p*pageSize]++
			content[p*pageSize+1] = byte(i)
			content[p*pageSize+2] = byte(i >> 8)
		}
		if err := put(s, 0, i%4000*batch, content); err != nil {
			b.Fatal(err)
		}
	}
}

// The file of a segment begins with its pages in the order that Image tells, whatever came when.
func TestSegmentIsAnImage(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		s := newStore(t, dir, 64*pageSize)
		defer s.Remove()
		want := map[uint64]byte{}
		sp := memory.Space{Shared: true, ID: 5}
		for range rapid.IntRange(1, 30).Draw(t, "calls") {
			first, b := rapid.Uint64Range(0, 20).Draw(t, "page"), rapid.ByteRange(0, 3).Draw(t, "content")
			r := memory.Run{Space: sp, First: first, Pages: 2, Content: append(pageOf(b), pageOf(1)...)}
			if err := s.Put(r); err != nil {
				t.Fatal(err)
			}
			want[first], want[first+1] = b, 1
		}
		if err := s.Seal(); err != nil {
			t.Fatal(err)
		}
		o, err := Open(s.Path())
		if err != nil {
			t.Fatal(err)
		}
		defer o.Close()
		if err := o.Verify(); err != nil {
			t.Fatal(err)
		}
		path, pages, ok := o.Image(5)
		if !ok {
			t.Fatal("there is no image")
		}
		image, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for r := range pages {
			for p := r.First; p < r.End(); p++ {
				if c, there := want[p]; !there || !bytes.Equal(image[:pageSize], pageOf(c)) {
					t.Fatalf("page %d: %d in the image, want %d", p, image[0], c)
				}
				delete(want, p)
				image = image[pageSize:]
			}
		}
		for p, c := range want {
			if c != 0 {
				t.Fatalf("page %d is not in the image", p)
			}
		}
	})
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) != 0 {
		t.Errorf("left: %v", left)
	}
}

// What a run's pages have is appended to a file as it is, zeros too, and nothing is made up for what is missing.
func TestAppendTo(t *testing.T) {
	s := newStore(t, t.TempDir(), 1<<20)
	defer s.Close()
	space := memory.Space{ID: 7}
	content := make([]byte, 5*pageSize)
	for i := range content {
		content[i] = byte(i / 7)
	}
	clear(content[2*pageSize : 4*pageSize])
	if err := errors.Join(s.Put(memory.Run{Space: space, First: 10, Pages: 5, Content: content}), s.Seal()); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(filepath.Join(t.TempDir(), "pages"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for r := range s.Runs(space, 10, 6) {
		if err := r.AppendTo(f); (err != nil) != r.Missing {
			t.Errorf("%+v: %v", r, err)
		}
	}
	got, err := os.ReadFile(f.Name())
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, content) {
		t.Errorf("%d bytes, others than the %d that came", len(got), len(content))
	}
}

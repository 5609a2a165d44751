package pagestore

import (
	"bytes"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// A store that is sealed and unsealed between its pages has the last content of each, also for who opens it in the end.
func TestUnseal(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(dir, "store")
		s, err := Create(path, 1<<24)
		must(err)
		defer func() { must(s.Remove()) }()
		type place struct {
			space memory.Space
			page  uint64
		}
		want := map[place]byte{}
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			if rapid.IntRange(0, 4).Draw(t, "seal") == 0 {
				must(s.Seal())
				must(unsealer{s}.Unseal())
			}
			r := memory.Run{
				Space: memory.Space{Shared: rapid.Bool().Draw(t, "shared"), ID: 1},
				First: rapid.Uint64Range(leafPages-4, leafPages+4).Draw(t, "first"), Pages: rapid.Uint64Range(1, 4).Draw(t, "pages"),
			}
			for i := range r.Pages {
				fill := rapid.ByteRange(0, 3).Draw(t, "fill")
				r.Content, want[place{r.Space, r.First + i}] = append(r.Content, bytes.Repeat([]byte{fill}, pageSize)...), fill
			}
			must(s.Put(r))
		}
		must(s.Seal())
		opened, err := Open(path)
		must(err)
		defer opened.Close()
		must(opened.Verify())
		for at, fill := range want {
			for r := range opened.Runs(at.space, at.page, 1) {
				if got := append(r.Data, 0)[0]; r.Missing || got != fill {
					t.Fatalf("%v has %d, want %d; missing: %v", at, got, fill, r.Missing)
				}
			}
		}
	})
}

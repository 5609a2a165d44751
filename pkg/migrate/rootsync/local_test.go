package rootsync

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

type directLane struct{ r *Receiver }

func (l directLane) Send(ctx context.Context, b *vzpb.TreeBatch) error { return l.r.Apply(ctx, b) }

// The index is the only memory of a backup that grows with the size of the files. It has entries for each part with data.
func TestLocalIndexStaysSmall(t *testing.T) {
	from := t.TempDir()
	for i := range 10 * 16 {
		f, err := os.Create(fmt.Sprint(from, "/", i))
		if err != nil || f.Truncate(64<<20) != nil {
			t.Fatal("create a sparse file:", err)
		}
		for off := int64(0); off < 64<<20; off += partSize {
			_, err := f.WriteAt([]byte{1}, off)
			must(t, err)
		}
		must(t, f.Close())
	}
	s, err := NewSender(from, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	r, err := NewReceiver(t.TempDir(), Limits{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	s.Local()
	if _, err := s.Round(t.Context(), []Lane{directLane{r}}, false); err != nil {
		t.Fatal(err)
	}
	if n := s.hashes.Load(); n == 0 || n > 2*localBudget {
		t.Errorf("%d hashes for 10 GiB", n)
	}
}

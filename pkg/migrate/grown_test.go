package migrate

import (
	"encoding/binary"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

func TestFits(t *testing.T) {
	const mib = 1 << 20
	r := room{"/run/x", 100 * mib, 150 * mib}
	for _, tc := range []struct {
		files, memory uint64
		says          string
	}{
		{100 * mib, 150 * mib, ""},
		{100*mib + 1, 0, "101 MiB are needed in /run/x, 100 MiB are free"},
		{100 * mib, 151 * mib, "151 MiB of memory are needed, 150 MiB are free"},
	} {
		if err := r.fits(tc.files, tc.memory); (err == nil) != (tc.says == "") || err != nil && !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%d and %d: %v, want %q", tc.files, tc.memory, err, tc.says)
		}
	}
}

// While memory comes, somebody looks again and again whether there is still room, and the first answer that there is none ends it.
func TestRoomIsLookedAtWhileMemoryComes(t *testing.T) {
	full, asked := errors.New("full"), uint64(0)
	m := comingMemory{room: func(stored, _ uint64) error {
		if asked++; stored < asked*roomEvery {
			t.Errorf("asked for the %d. time with %d bytes", asked, stored)
		}
		if asked == 2 {
			return full
		}
		return nil
	}}
	path := filepath.Join(t.TempDir(), "memory")
	if _, err := m.open(path, 1<<30, []byte("session")); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = m.remove(path) }()
	page := make([]byte, memory.PageSize)
	var err error
	first := uint64(0)
	for ; err == nil && first*memory.PageSize < 3*roomEvery; first += memory.BatchPages {
		var b memory.Builder
		for i := range uint64(memory.BatchPages) {
			binary.LittleEndian.PutUint64(page, first+i+1)
			b.Add(memory.Space{ID: 1}, first+i, page)
		}
		err = m.take(b.Take(1))
	}
	if !errors.Is(err, full) || first*memory.PageSize != 2*roomEvery {
		t.Errorf("%v after %d MiB", err, first*memory.PageSize>>20)
	}
}

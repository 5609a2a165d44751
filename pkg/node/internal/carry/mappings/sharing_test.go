package mappings

import (
	"maps"
	"strings"
	"testing"
)

const smaps = "1000-5000 rw-p 00000000 00:00 0 [heap]\nRss:  16 kB\nAnonymous:  8 kB\nSwap:  4 kB\nSwapPss:  2 kB\na000-b000 r--p 00000000 fe:00 7 /a b\nAnonymous:  0 kB\n"

func TestAnonymous(t *testing.T) {
	if got := anonymous(smaps); !maps.Equal(got, map[bounds]uint64{{0x1000, 0x5000}: 12 << 10, {0xa000, 0xb000}: 0}) {
		t.Error(got)
	}
}

func FuzzAnonymous(f *testing.F) {
	f.Add(smaps)
	f.Fuzz(func(t *testing.T, text string) {
		if got := anonymous(text); len(got) > strings.Count(text, ":") {
			t.Errorf("%d mappings", len(got))
		}
	})
}

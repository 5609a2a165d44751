package counts

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func FuzzEachLine(f *testing.F) {
	f.Add("short\na line that is longer than the buffer\n\nlast\nunfinished", uint8(8))
	f.Add("12345678\n1234567\n", uint8(7))
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		room := int(size) + 1
		var want, got []string
		for line := range strings.Lines(text) {
			if line, whole := strings.CutSuffix(line, "\n"); whole || len(line) >= room {
				want = append(want, line[:min(len(line), room)])
			}
		}
		err := eachLine(iotest.HalfReader(bytes.NewBufferString(text)), make([]byte, room), func(line []byte) error {
			got = append(got, string(line))
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q, %v; want %q", got, err, want)
		}
	})
}

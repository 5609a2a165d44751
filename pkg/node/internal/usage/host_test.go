package usage

import (
	"testing"
)

func TestHostFigures(t *testing.T) {
	for _, tc := range []struct {
		name      string
		got, want uint64
	}{
		{"busy", busy("cpu  100 20 30 4000 50 6 7 8 9 10\ncpu0 1 1 1 1 1 1 1 1 1 1\n"), 163 * 1e7},
		{"pressure", someWaited("some avg10=0.00 avg60=0.11 avg300=1.00 total=12345\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=9\n"), 12345000},
		{"no pressure", someWaited(""), 0},
	} {
		if tc.got != tc.want {
			t.Errorf("%s: got %d, want %d", tc.name, tc.got, tc.want)
		}
	}
}

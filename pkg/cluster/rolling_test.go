package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWindow(t *testing.T) {
	for text, open := range map[string][]int{"01:00-05:00": {1, 2, 3, 4}, "22:30-01:30": {0, 1, 23}, "23:00-24:00": {23}} {
		w, err := ParseWindow(text, -5*time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		for hour := range 24 {
			at := time.Date(2026, 3, 1, hour, 0, 0, 0, time.FixedZone("", -5*3600))
			if w.Contains(at) != slices.Contains(open, hour) || !(Window{}).Contains(at) {
				t.Errorf("%s at %d:00: open = %v", text, hour, w.Contains(at))
			}
		}
	}
	for _, text := range []string{"", "1-5", "01:00", "01:00-01:00", "01:60-02:00", "01:00-25:00", "01:00-02:00-03:00"} {
		if _, err := ParseWindow(text, 0); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func FuzzParseWindow(f *testing.F) {
	f.Add("01:00-05:00")
	f.Add("9:30-24:00")
	f.Fuzz(func(t *testing.T, text string) {
		w, err := ParseWindow(text, 0)
		if err != nil {
			return
		}
		again, err := ParseWindow(strings.Fields(w.String())[0], 0)
		if err != nil || again != w || !w.Contains(time.Time{}.Add(w.From)) || w.Contains(time.Time{}.Add(w.To)) {
			t.Errorf("%q reads as %v, and that as %v (%v)", text, w, again, err)
		}
	})
}

package schedule

import (
	"testing"
	"time"
)

var noon = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

func TestNext(t *testing.T) {
	for expression, want := range map[string]time.Duration{
		"@daily": 12 * time.Hour, " 30\t2 * * * ": 14*time.Hour + 30*time.Minute, "@every 6h": 6 * time.Hour, "0 0 * * wed": 12 * time.Hour,
		"CRON_TZ=Asia/Tokyo 0 0 * * *": 3 * time.Hour,
		// Refused.
		"": 0, "daily": 0, "61 * * * *": 0, "0 0 30 2 *": 0, "TZ=UTC": 0, "@every 0s": 0, "@every -1h": 0, "* * * * * *": 0,
	} {
		got, err := Next(expression, noon.In(time.FixedZone("", 3600)))
		if (err != nil) != (want == 0) || err == nil && got.Sub(noon) != want {
			t.Errorf("%q: %v, %v", expression, got, err)
		}
	}
}

func FuzzNext(f *testing.F) {
	f.Add("CRON_TZ=UTC */5 1-3 * * mon")
	f.Fuzz(func(t *testing.T, expression string) {
		if got, err := Next(expression, noon); err == nil && !got.After(noon) {
			t.Errorf("%v", got)
		}
	})
}

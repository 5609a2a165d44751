package schedule

import (
	"slices"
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

// Cron's Sunday is both 0 and 7.
func TestSundayIsAlsoSeven(t *testing.T) {
	for field, want := range map[string]string{
		"7": "0", "07": "0", "0,7": "0", "3,7": "03", "5-7": "056", "FRI-7": "056", "0-7": "0123456", "7-7": "0", "1-7/2": "0135", "2-7/2": "246", "7/2": "0",
		"*/7": "0", "1-6/7": "1", "8": "", "5-8": "", "7-3": "", "17": "", "1-7/0": "",
	} {
		var days []byte
		for at := noon; ; {
			var err error
			if at, err = Next("CRON_TZ=UTC 7 2 * * "+field, at); err != nil || at.Sub(noon) > 7*24*time.Hour {
				break
			}
			days = append(days, '0'+byte(at.Weekday()))
		}
		if slices.Sort(days); string(days) != want {
			t.Errorf("%s: days %q, want %q", field, days, want)
		}
	}
}

func FuzzNext(f *testing.F) {
	f.Add("CRON_TZ=UTC */5 1-3 * * mon")
	f.Add("0 2 * * 1,fri-7/2")
	f.Fuzz(func(t *testing.T, expression string) {
		if got, err := Next(expression, noon); err == nil && !got.After(noon) {
			t.Errorf("%v", got)
		}
	})
}

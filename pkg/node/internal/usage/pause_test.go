package usage

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesDoNotStarveWalks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ms Meters
		for i, want := range []time.Duration{time.Second, 0, time.Second} {
			ms.PauseWalks(time.Second)
			begin := time.Now()
			if err := (pausing{t.Context(), &ms.disk}).Err(); err != nil || time.Since(begin) != want {
				t.Errorf("pause %d lasted %v, %v", i, time.Since(begin), err)
			}
			time.Sleep(300 * time.Millisecond)
		}
	})
}

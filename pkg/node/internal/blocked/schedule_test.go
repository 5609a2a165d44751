package blocked

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestEachCPUHasItsOwnClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boot, stolen := time.Now(), []time.Duration{0, time.Minute}
		c := clocks{now: func(cpu int) time.Duration { return time.Since(boot) - stolen[cpu] }, samples: map[int]sample{}}
		time.Sleep(time.Hour)
		for range 3 {
			for cpu := range stolen {
				stolen[cpu] += 200 * time.Millisecond // since the last sample
				time.Sleep(200 * time.Millisecond)
				ran, at := c.now(cpu), time.Now()
				time.Sleep(150 * time.Millisecond)
				if late := c.notBefore(cpu, ran).Sub(at); late < 0 || late > 20*time.Millisecond {
					t.Errorf("CPU %d: %v later than it was", cpu, late)
				}
			}
		}
	})
}

package placement

import (
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfContainers(t *testing.T) {
	limittest.Try(t, "containers of a cluster", func(_ *testing.T, n int64) error {
		a := &Allocator{taken: taken{slots: numbers{used: map[int]int{}}}}
		for range n {
			slot, err := a.freeSlot(0, func(int) bool { return true })
			if err != nil {
				return err
			}
			a.taken.slots.take(slot)
		}
		return nil
	})
}

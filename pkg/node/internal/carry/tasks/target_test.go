package tasks

import "testing"

func TestRegistersThatAStockCRIUDrops(t *testing.T) {
	const skylake, amx, apx = 0x2ff, 0x602e7, 1 << 19
	for _, c := range []struct {
		enabled, permitted uint64
		known              bool
		want               uint64
	}{
		{skylake, 0, false, 0},
		{amx, amx &^ tileData, true, 0},
		{amx, amx, true, tileComponents},
		{amx, 0, false, tileComponents},
		{amx | apx, amx&^tileData | apx, true, apx},
		{skylake | 1<<40, skylake, true, 1 << 40},
	} {
		if got := (processor{components: c.enabled}).dropped(func() (uint64, bool) { return c.permitted, c.known }); got != c.want {
			t.Errorf("%+v: got %#x", c, got)
		}
	}
}

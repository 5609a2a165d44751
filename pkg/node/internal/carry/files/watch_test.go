package files

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestReadWatchesWaitsForHandles(t *testing.T) {
	for locked, size := range map[time.Duration]int{0: 8, 100 * time.Millisecond: 8, time.Hour: 0} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			all, err := readWatches(func() (string, error) {
				line := "inotify wd:1c ino:2f6a3 sdev:2a mask:2 ignored_mask:0 "
				if time.Since(start) >= locked {
					line += "fhandle-bytes:8 fhandle-type:fe f_handle:a3f6020000000000"
				}
				return line + "\n", nil
			})
			if err != nil || len(all) != 1 || all[0].handle.Size() != size || time.Since(start) > min(locked, time.Second) {
				t.Errorf("locked for %v: %+v, %v after %v", locked, all, err, time.Since(start))
			}
		})
	}
}

func FuzzParseWatches(f *testing.F) {
	const line = "\ninotify wd:1a ino:a0a sdev:1b mask:2 ignored_mask:0 fhandle-bytes:8 fhandle-type:fe f_handle:0a0a000000000000\n"
	f.Add("pos:\t0\ninotify wd:1 ino:2 sdev:3 mask:4 ignored_mask:0 ")
	f.Fuzz(func(t *testing.T, before string) {
		all := parseWatches(before + line)
		if w := all[len(all)-1]; w.watchID != (watchID{0x1a, 0x1b, 0xa0a}) || w.mask != 2 || w.handle.Type() != 0xfe || w.handle.Size() != 8 {
			t.Errorf("last watch: %+v", w)
		}
	})
}

package files

import "testing"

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

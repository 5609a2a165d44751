package nlmsg

import (
	"bytes"
	"testing"
)

func FuzzAttrs(f *testing.F) {
	f.Add([]byte(Attrs(nil).AddText(1, "name").Nest(2, Attrs(nil).AddBE32(1, 7))), []byte("odd"))
	f.Add([]byte{5, 0, 2, 0, 9}, []byte{})
	f.Add([]byte{0xff, 0xff, 1, 0}, []byte{1})
	f.Fuzz(func(t *testing.T, raw, value []byte) {
		value = value[:min(len(value), 1000)]
		a := Attrs(raw).Without(1).Add(1, value)
		if !bytes.Equal(a.Get(1), value) || !bytes.Equal(a.Get(2), Attrs(raw).Get(2)) {
			t.Errorf("replacing attribute 1 of %x by %x gives %x", raw, value, a)
		}
	})
}

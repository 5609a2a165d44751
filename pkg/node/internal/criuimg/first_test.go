package criuimg

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"
)

func FuzzEditFirst(f *testing.F) {
	whole := []byte("\x19\x43\x56\x54kind\x02\x00\x00\x00\x08\x7fdata")
	for n := range len(whole) + 1 {
		f.Add(whole[:n], uint32(126))
	}
	f.Add(whole, uint32(128))
	f.Add([]byte("kind\xff\xff\xff\xff"), uint32(1))
	f.Fuzz(func(t *testing.T, before []byte, value uint32) {
		file := filepath.Join(t.TempDir(), "x.img")
		if err := os.WriteFile(file, before, 0o600); err != nil {
			t.Fatal(err)
		}
		failure := EditFirst(file, &wrapperspb.UInt32Value{}, func(v *wrapperspb.UInt32Value) bool { v.Value = value; return true })
		after, err := os.ReadFile(file)
		if err != nil || failure != nil && !bytes.Equal(after, before) {
			t.Fatalf("%q has become %q (%v, %v)", before, after, failure, err)
		}
		if failure != nil {
			return
		}
		if bytes.Equal(before, whole) && !bytes.HasSuffix(after, []byte("data")) {
			t.Errorf("%q has lost its data", after)
		}
		got := &wrapperspb.UInt32Value{}
		if err := EditFirst(file, got, func(*wrapperspb.UInt32Value) bool { return false }); err != nil || got.GetValue() != value {
			t.Errorf("it has %v instead of %d (%v)", got, value, err)
		}
	})
}

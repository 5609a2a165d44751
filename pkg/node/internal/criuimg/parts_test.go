package criuimg

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"
)

func FuzzRecords(f *testing.F) {
	f.Add([]byte("head\x02\x00\x00\x00\x08\x03abc\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		all, _ := Records(raw, &wrapperspb.UInt32Value{}, (*wrapperspb.UInt32Value).GetValue)
		for _, r := range all {
			if len(r.Data) != int(r.Entry.Value) || !bytes.Contains(raw, r.Data) {
				t.Errorf("%q for %d bytes", r.Data, r.Entry.Value)
			}
			AddNumber(r.Entry, 1000, 7)
			if value, found := TakeNumber(r.Entry, 1000); !found || value != 7 {
				t.Errorf("took %d, %v", value, found)
			}
			if _, found := TakeNumber(r.Entry, 1000); found {
				t.Error("it was taken twice")
			}
		}
	})
}

package network

import (
	"bytes"
	"testing"
)

func FuzzOpensConnection(f *testing.F) {
	v4 := []byte{12: 0x08, 14: 0x45, 14 + 9: 6, 14 + 20 + 19: 0}
	v6 := []byte{12: 0x86, 0xdd, 0x60, 14 + 6: 6, 14 + 40 + 19: 0}
	for _, frame := range [][]byte{v4, v6} {
		for flags, want := range map[byte]bool{0x02: true, 0xc2: true, 0x12: false, 0x10: false} {
			if frame[len(frame)-7] = flags; opensConnection(frame) != want {
				f.Errorf("%x: want %v", frame, want)
			}
			f.Add(bytes.Clone(frame))
		}
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		if opensConnection(frame) && !opensConnection(append(frame, 0)) {
			t.Errorf("padding changes %x", frame)
		}
	})
}

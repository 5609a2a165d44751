package rootfs

import (
	"bytes"
	"io"
	"slices"
	"testing"

	"github.com/mholt/archives"
	"github.com/pierrec/lz4/v4"
)

func TestLz4FromAPipe(t *testing.T) {
	if err := walked(t, through(t, rootAt(""), `bsdtar --lz4 -cf - @- | cat >"$0"`)); err != nil {
		t.Error(err)
	}
}

func TestEndsOfLz4(t *testing.T) {
	read := func(parts ...[]byte) (string, error) {
		out, err := io.ReadAll(must(openLz4(bytes.NewReader(slices.Concat(parts...)))))
		return string(out), err
	}
	var unchecked bytes.Buffer
	w := lz4.NewWriter(&unchecked)
	check(w.Apply(lz4.ChecksumOption(false)))
	must(w.Write([]byte("ab")))
	check(w.Close())
	for _, frame := range [][]byte{compressed(archives.Lz4{}, []byte("ab")), unchecked.Bytes()} {
		for _, zeros := range []int{0, 1, 3, 4, 5, 10240} {
			if got, err := read(frame, frame, make([]byte, zeros)); got != "abab" || err != nil {
				t.Errorf("%d zeros: %q, %v", zeros, got, err)
			}
		}
		for n := 1; n < len(frame); n++ {
			if _, err := read(frame, frame[:n]); err == nil {
				t.Errorf("a frame is read that was cut after %d of %d bytes", n, len(frame))
			}
		}
		for _, rest := range [][]byte{{1}, []byte("junk"), append(make([]byte, 8), frame...)} {
			if _, err := read(frame, rest); err == nil {
				t.Errorf("%q is passed over", rest)
			}
		}
	}
}

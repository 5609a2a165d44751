package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

// framed is a zstd frame of one stored block, which asks for a window of at least so many bytes. RFC 8878, 3.1.1.1.2.
func framed(window int64, data []byte) []byte {
	var code byte
	for ; int64(8+code&7)<<(7+code>>3) < window; code++ {
	}
	block := len(data)<<3 | 1
	return append([]byte{0x28, 0xb5, 0x2f, 0xfd, 0, code, byte(block), byte(block >> 8), byte(block >> 16)}, data...)
}

func TestLimits(t *testing.T) {
	limittest.Try(t, "window of zstd in a backup or on a node", func(t *testing.T, n int64) error {
		_, err := read(bytes.NewReader(framed(n, sample(t, false, nil))))
		return err
	})
	limittest.Try(t, "size of a backup's manifest", func(t *testing.T, n int64) error {
		var b bytes.Buffer
		w, text := tar.NewWriter(&b), `{"format": 1}`
		if err := w.WriteHeader(&tar.Header{Name: manifestName, Size: n}); err != nil {
			t.Fatal(err)
		}
		w.Write([]byte(text + strings.Repeat(" ", int(n)-len(text))))
		_, err := NewReader(&b)
		return err
	})
	limittest.Try(t, "backups with a window above 8 MiB that a daemon reads at once", func(t *testing.T, n int64) (err error) {
		for ; n > 0 && err == nil; n-- {
			if len(large) == cap(large) { // it would wait
				return errBusy
			}
			var r *Reader
			if r, err = NewReader(bytes.NewReader(framed(usualWindow+1, sample(t, false, nil)))); err == nil {
				defer r.Close()
			}
			if _, err := read(bytes.NewReader(framed(usualWindow, sample(t, false, nil)))); err != nil {
				t.Errorf("a usual one beside it: %v", err)
			}
		}
		return err
	})
}

// No archive keeps the others of its kind waiting after it was closed or refused.
func FuzzWindow(f *testing.F) {
	f.Add(framed(usualWindow+1, sample(f, false, nil)))
	f.Add(framed(usualWindow+1, []byte("x")))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := read(bytes.NewReader(data)); errors.Is(err, errBusy) || len(large) > 0 {
			t.Errorf("it keeps its share: %v", err)
		}
	})
}

// A reader keeps its memory for as long as its source takes.
func TestSlowSourceOfALargeWindow(t *testing.T) {
	defer func(own chan struct{}) { large = own }(large)
	data := sample(t, false, nil)
	synctest.Test(t, func(t *testing.T) {
		large = make(chan struct{}, cap(large)) // of this bubble
		wide := framed(usualWindow+1, data)
		slow, client := io.Pipe()
		defer client.Close()
		go read(slow)
		client.Write(wide[:100])
		synctest.Wait()
		begun := time.Now()
		if _, err := read(bytes.NewReader(wide)); !errors.Is(err, errBusy) {
			t.Errorf("another of its kind: %v", err)
		}
		limittest.Measured(t, "time that the next one waits", time.Since(begun))
		if _, err := read(bytes.NewReader(data)); err != nil {
			t.Errorf("the same without compression: %v", err)
		}
		time.AfterFunc(largeWait-1, func() { client.Close() })
		if _, err := read(bytes.NewReader(wide)); err != nil {
			t.Errorf("when the client has left: %v", err)
		}
	})
}

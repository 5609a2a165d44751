package fstree

import (
	"errors"
	"os"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfAttributes(t *testing.T) {
	limittest.Try(t, "extended attributes of a file", func(t *testing.T, n int64) error {
		dir, err := os.Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer dir.Close()
		const name = "user.a"
		if err := new(Attributes).Replace(File{FD: int(dir.Fd())}, []Xattr{{name, make([]byte, int(n)-len(name))}}); errors.Is(err, errTooManyXattrs) {
			return err
		}
		return nil // whatever this file system says
	})
}

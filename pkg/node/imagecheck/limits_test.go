package imagecheck

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

// What a check lets pass must not be refused after the freeze.
func TestFilesAtTheLimitsOfADumpAreRead(t *testing.T) {
	limittest.Capped(t, func() {
		dir, descriptors := redis(t), limittest.Value(t, "descriptors")
		edit(dir, "files.img", &fdinfo.FileEntry{}, func(all []*fdinfo.FileEntry) []*fdinfo.FileEntry {
			file := all[slices.IndexFunc(all, func(f *fdinfo.FileEntry) bool { return f.Reg != nil })]
			file.Reg.Name = proto.String(strings.Repeat("/", int(limittest.Value(t, "bytes in paths")/descriptors)))
			return slices.Repeat([]*fdinfo.FileEntry{file}, int(descriptors))
		})
		if _, err := read(dir, "files.img", &fdinfo.FileEntry{}); err != nil {
			t.Error(err)
		}
	})
}

func TestLimitOfAnImage(t *testing.T) {
	limittest.Try(t, "image of CRIU that the target inspects", func(_ *testing.T, n int64) error {
		_, err := read(fstest.MapFS{"files.img": {Data: make([]byte, n)}}, "files.img", &fdinfo.FileEntry{})
		if err != nil && strings.Contains(err.Error(), "longer than") { // else it was read, and is no image
			return err
		}
		return nil
	})
}

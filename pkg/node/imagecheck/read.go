package imagecheck

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// maxImage is in bytes. What is read here holds no memory; the largest has the paths that a check allows, and a record for each.
const maxImage = 128 << 20

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// read decodes an image, but for the fields to skip.
func read[M proto.Message](dir fs.FS, name string, entry M, skip ...criuimg.Field) ([]M, error) {
	f, err := dir.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	buf := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(buf)
	buf.Reset()
	if _, err := buf.ReadFrom(io.LimitReader(f, maxImage+1)); err != nil {
		return nil, err
	}
	if buf.Len() > maxImage {
		return nil, fmt.Errorf("image %s: longer than %d bytes", name, maxImage)
	}
	var out []M
	raw, err := criuimg.Without(buf.Bytes(), skip...)
	if err == nil {
		out, err = criuimg.Decode(raw, entry)
	}
	if err != nil {
		return nil, fmt.Errorf("image %s: %w", name, err)
	}
	return out, nil
}

// one reads an image that has one entry.
func one[M proto.Message](dir fs.FS, name string, entry M, skip ...criuimg.Field) (m M, err error) {
	all, err := read(dir, name, entry, skip...)
	if err == nil && len(all) != 1 {
		err = fmt.Errorf("image %s: %d entries", name, len(all))
	}
	if err != nil {
		return m, err
	}
	return all[0], nil
}

package imagecheck

import (
	"fmt"
	"io"
	"io/fs"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

const maxImage = 64 << 20 // bytes; what is read here describes processes and holds no memory

// read decodes an image.
func read[M proto.Message](dir fs.FS, name string, entry M) ([]M, error) {
	f, err := dir.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxImage+1))
	if err != nil {
		return nil, err
	}
	if len(raw) > maxImage {
		return nil, fmt.Errorf("image %s: longer than %d bytes", name, maxImage)
	}
	out, err := criuimg.Decode(raw, entry)
	if err != nil {
		return nil, fmt.Errorf("image %s: %w", name, err)
	}
	return out, nil
}

// one reads an image that has one entry.
func one[M proto.Message](dir fs.FS, name string, entry M) (m M, err error) {
	all, err := read(dir, name, entry)
	if err == nil && len(all) != 1 {
		err = fmt.Errorf("image %s: %d entries", name, len(all))
	}
	if err != nil {
		return m, err
	}
	return all[0], nil
}

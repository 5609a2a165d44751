// Package criuimg reads and rewrites CRIU images: one or two magic numbers, then protobuf entries, each behind its length.
package criuimg

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// commonMagic precedes the magic of the image's kind. The inventory has only its own.
const commonMagic = 0x54564319

func headerSize(raw []byte) int {
	if len(raw) >= 8 && binary.LittleEndian.Uint32(raw) == commonMagic {
		return 8
	}
	return 4
}

// eachEntry visits the encoded entries of an image. The kind's magic is not checked: CRIU does that.
func eachEntry(raw []byte, visit func([]byte) error) error {
	if len(raw) < headerSize(raw) {
		return errors.New("it has no beginning")
	}
	raw = raw[headerSize(raw):]
	for n := 0; len(raw) > 0; n++ {
		if len(raw) < 4 || uint64(len(raw)-4) < uint64(binary.LittleEndian.Uint32(raw)) {
			return fmt.Errorf("it is cut off after %d entries", n)
		}
		size := binary.LittleEndian.Uint32(raw)
		if err := visit(raw[4 : 4+size]); err != nil {
			return fmt.Errorf("entry %d: %w", n, err)
		}
		raw = raw[4+size:]
	}
	return nil
}

// Decode returns the entries of an image. entry only gives their type.
func Decode[M proto.Message](raw []byte, entry M) (out []M, err error) {
	err = eachEntry(raw, func(b []byte) error {
		m := entry.ProtoReflect().New().Interface().(M)
		out = append(out, m)
		return proto.Unmarshal(b, m)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// Image is a decoded file. Fields that this program does not know are preserved.
type Image[M proto.Message] struct {
	Entries []M

	path   string
	header []byte
}

// Open reads an image.
func Open[M proto.Message](path string, entry M) (img *Image[M], err error) {
	err = quick.Read(path, func(raw []byte) error {
		entries, err := Decode(raw, entry)
		if err != nil {
			return fmt.Errorf("image %s: %w", path, err)
		}
		img = &Image[M]{Entries: entries, path: path, header: bytes.Clone(raw[:headerSize(raw)])}
		return nil
	})
	return img, err
}

// Glob lists the numbered images of a kind, such as "mm".
func Glob(dir, kind string) (paths []string, err error) {
	names, err := quick.Names(dir)
	for _, name := range names {
		if strings.HasPrefix(name, kind+"-") && strings.HasSuffix(name, ".img") {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	slices.Sort(paths)
	return paths, err
}

// Save replaces the file by a new one, so other hard links to it keep the old content.
func (i *Image[M]) Save() error {
	raw := append([]byte{}, i.header...)
	for _, e := range i.Entries {
		b, err := proto.Marshal(e)
		if err != nil {
			return fmt.Errorf("image %s: %w", i.path, err)
		}
		raw = append(binary.LittleEndian.AppendUint32(raw, uint32(len(b))), b...)
	}
	if err := quick.WriteFile(i.path+".new", raw, 0o644); err != nil {
		return err
	}
	return os.Rename(i.path+".new", i.path)
}

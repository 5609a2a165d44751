// Package criuimg reads and rewrites CRIU images: one or two magic numbers, then protobuf entries, each behind its length.
package criuimg

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"google.golang.org/protobuf/proto"
)

// commonMagic precedes the magic of the image's kind. The inventory has only its own.
const commonMagic = 0x54564319

func headerSize(raw []byte) int {
	if len(raw) >= 8 && binary.LittleEndian.Uint32(raw) == commonMagic {
		return 8
	}
	return 4
}

// Decode returns the entries of an image. entry only gives their type. The kind's magic is not checked: CRIU does that.
func Decode[M proto.Message](raw []byte, entry M) (out []M, err error) {
	if len(raw) < headerSize(raw) {
		return nil, errors.New("it has no beginning")
	}
	for raw = raw[headerSize(raw):]; len(raw) > 0; {
		if len(raw) < 4 || uint64(len(raw)-4) < uint64(binary.LittleEndian.Uint32(raw)) {
			return nil, fmt.Errorf("it is cut off after %d entries", len(out))
		}
		size := binary.LittleEndian.Uint32(raw)
		m := entry.ProtoReflect().New().Interface().(M)
		if err := proto.Unmarshal(raw[4:4+size], m); err != nil {
			return nil, fmt.Errorf("entry %d: %w", len(out), err)
		}
		out, raw = append(out, m), raw[4+size:]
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
func Open[M proto.Message](path string, entry M) (*Image[M], error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	entries, err := Decode(raw, entry)
	if err != nil {
		return nil, fmt.Errorf("image %s: %w", path, err)
	}
	return &Image[M]{Entries: entries, path: path, header: raw[:headerSize(raw)]}, nil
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
	if err := os.WriteFile(i.path+".new", raw, 0o644); err != nil {
		return err
	}
	return os.Rename(i.path+".new", i.path)
}

package criuimg

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Field is the way from an entry to one of its parts, by the numbers in CRIU's images/*.proto. To work on a part alone saves decoding the
// rest: a thread's image has thousands of numbers for its vector registers.
type Field []protowire.Number

// Parts of core-ID.img, of files.img, and of mm-ID.img.
var (
	Processor     = Field{2} // x86
	Registers     = Field{2, 2}
	SignalActions = Field{3, 15}
	ThreadCgroups = Field{5, 16}

	RegularFile = Field{3}
	Inotify     = Field{13}

	Mappings = Field{14}
)

var errDamaged = errors.New("a damaged message")

// replace appends msg to out, with each occurrence of the field as change returns it. A nil change drops the field.
func (f Field) replace(out, msg []byte, change func([]byte) ([]byte, error)) (_ []byte, err error) {
	for len(msg) > 0 {
		number, typ, size := protowire.ConsumeField(msg)
		switch {
		case size < 0:
			return nil, errDamaged
		case number != f[0]:
			out = append(out, msg[:size]...)
		case len(f) == 1 && change == nil:
		case typ != protowire.BytesType:
			return nil, errDamaged
		default:
			_, _, tag := protowire.ConsumeTag(msg)
			part, _ := protowire.ConsumeBytes(msg[tag:])
			if len(f) == 1 {
				part, err = change(part)
			} else {
				part, err = f[1:].replace(nil, part, change)
			}
			if err != nil {
				return nil, err
			}
			out = protowire.AppendBytes(append(out, msg[:tag]...), part)
		}
		msg = msg[size:]
	}
	return out, nil
}

// rewrite is replace for all entries of an image.
func (f Field) rewrite(raw []byte, change func([]byte) ([]byte, error)) ([]byte, error) {
	out := bytes.Clone(raw[:min(headerSize(raw), len(raw))])
	err := eachEntry(raw, func(entry []byte) (err error) {
		at := len(out)
		if out, err = f.replace(append(out, 0, 0, 0, 0), entry, change); err == nil {
			binary.LittleEndian.PutUint32(out[at:], uint32(len(out)-at-4))
		}
		return err
	})
	return out, err
}

// Without returns an image without some fields.
func Without(raw []byte, fields ...Field) (_ []byte, err error) {
	for _, f := range fields {
		if raw, err = f.rewrite(raw, nil); err != nil {
			return nil, err
		}
	}
	return raw, nil
}

// Edit decodes each occurrence of a field into part, and calls change, which tells whether it has changed that. The file is rewritten in place.
func Edit[M proto.Message](path string, f Field, part M, change func(M) bool) error {
	return quick.Read(path, func(raw []byte) error {
		changed := false
		raw, err := f.rewrite(raw, func(b []byte) ([]byte, error) {
			if err := proto.Unmarshal(b, part); err != nil || !change(part) {
				return b, err
			}
			changed = true
			return proto.Marshal(part)
		})
		if err != nil {
			return fmt.Errorf("image %s: %w", path, err)
		}
		if !changed {
			return nil
		}
		return quick.WriteFile(path, raw, 0o644)
	})
}

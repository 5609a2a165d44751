package criuimg

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// EditFirst is for an image in which raw data follows one short entry. It decodes that into entry, and calls change, which tells whether it has
// changed it. Only then is the data read, and the file replaced as by [Image.Save].
func EditFirst[M proto.Message](path string, entry M, change func(M) bool) error {
	f, err := quick.Open(path, os.O_RDONLY)
	if err != nil {
		return err
	}
	if err := errors.Join(editFirst(f, entry, change), f.Close()); err != nil {
		return fmt.Errorf("image %s: %w", path, err)
	}
	return nil
}

func editFirst[M proto.Message](f *os.File, entry M, change func(M) bool) error {
	head := make([]byte, 512)
	n, err := f.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	at := headerSize(head[:n]) + 4
	size := binary.LittleEndian.Uint32(head[at-4:])
	if int64(size) > int64(n-at) {
		return errors.New("its first entry is cut off, or too long")
	}
	if err := proto.Unmarshal(head[at:at+int(size)], entry); err != nil || !change(entry) {
		return err
	}
	b, err := proto.Marshal(entry)
	if err != nil {
		return err
	}
	out, err := os.OpenFile(f.Name()+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	b = append(binary.LittleEndian.AppendUint32(head[:at-4], uint32(len(b))), b...)
	_, err = io.Copy(out, io.MultiReader(bytes.NewReader(b), io.NewSectionReader(f, int64(at)+int64(size), math.MaxInt64)))
	if err := errors.Join(err, out.Close()); err != nil {
		return err
	}
	return os.Rename(out.Name(), f.Name())
}

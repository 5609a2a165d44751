package criuimg

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// EditFirst is for an image in which raw data follows one short entry. It decodes that into entry, and calls change, which tells whether it has
// changed it. The entry is rewritten in place, so it must keep its size; the data is not read.
func EditFirst[M proto.Message](path string, entry M, change func(M) bool) error {
	f, err := quick.Open(path, os.O_RDWR)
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
	if len(b) != int(size) {
		return fmt.Errorf("its first entry would have %d bytes instead of %d", len(b), size)
	}
	_, err = f.WriteAt(b, int64(at))
	return err
}

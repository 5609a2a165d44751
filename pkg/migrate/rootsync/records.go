package rootsync

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"
)

// Undo logs and caches of hashes are files of records: a length, a checksum and a message.
const recordHeader = 4 + 8

// errTorn says that a record is incomplete or damaged, as the last ones may be after a crash.
var errTorn = errors.New("a record is damaged")

func writeRecord(w io.Writer, m proto.Message) error {
	b, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, recordHeader, recordHeader+proto.Size(m)), m)
	if err != nil {
		return err
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)-recordHeader))
	binary.LittleEndian.PutUint64(b[4:], xxh3.Hash(b[recordHeader:]))
	_, err = w.Write(b)
	return err
}

// readRecord returns how many bytes the record took. The error is [io.EOF] after the last one.
func readRecord(r io.Reader, m proto.Message) (int64, error) {
	var head [recordHeader]byte
	_, err := io.ReadFull(r, head[:])
	if err == io.EOF {
		return 0, err
	}
	b := make([]byte, min(binary.LittleEndian.Uint32(head[:]), maxPayload))
	if err == nil {
		_, err = io.ReadFull(r, b)
	}
	switch {
	case err == io.EOF, err == io.ErrUnexpectedEOF, err == nil && xxh3.Hash(b) != binary.LittleEndian.Uint64(head[4:]):
		return 0, errTorn
	case err != nil:
		return 0, err
	}
	return int64(recordHeader + len(b)), proto.Unmarshal(b, m)
}

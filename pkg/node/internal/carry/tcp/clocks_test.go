package tcp

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	tcp_stream "github.com/checkpoint-restore/go-criu/v7/crit/images/tcp-stream"
	"google.golang.org/protobuf/proto"
)

func TestClocksKeepTheirRate(t *testing.T) {
	queues := bytes.Repeat([]byte("queued"), 1000)
	image := func(options uint32, clock *uint32) []byte {
		n := proto.Uint32(3000)
		entry, err := proto.Marshal(&tcp_stream.TcpStreamEntry{InqLen: n, InqSeq: n, OutqLen: n, OutqSeq: n, SndWscale: n, MssClamp: n, SndWnd: n, OptMask: &options, Timestamp: clock})
		if err != nil {
			t.Fatal(err)
		}
		return append(append(binary.LittleEndian.AppendUint32([]byte("\x19\x43\x56\x54kind"), uint32(len(entry))), entry...), queues...)
	}
	cases := []struct {
		options       uint32
		before, after *uint32
	}{
		{7, proto.Uint32(1), proto.Uint32(0)},
		{7, proto.Uint32(127), proto.Uint32(126)},
		{7, proto.Uint32(128), proto.Uint32(128)},
		{7, proto.Uint32(1<<32 - 1), proto.Uint32(1<<32 - 2)},
		{7 | optionMicroseconds, proto.Uint32(129), proto.Uint32(129)},
		{6, nil, nil},
	}
	dir := t.TempDir()
	path := func(i int) string { return filepath.Join(dir, fmt.Sprintf("tcp-stream-%x.img", i)) }
	for i, c := range cases {
		if err := os.WriteFile(path(i), image(c.options, c.before), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	staged := filepath.Join(t.TempDir(), "staged")
	if err := os.Link(path(0), staged); err != nil {
		t.Fatal(err)
	}
	if err := Adapt(dir); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(staged); err != nil || !bytes.Equal(got, image(cases[0].options, cases[0].before)) {
		t.Errorf("another link to an image has changed (%v)", err)
	}
	for i, c := range cases {
		if got, err := os.ReadFile(path(i)); err != nil || !bytes.Equal(got, image(c.options, c.after)) {
			t.Errorf("case %d: the image begins with %.64q (%v)", i, got, err)
		}
	}
}

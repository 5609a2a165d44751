package rootsync

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Attributes and paths count towards the size of a batch, as content does.
func TestBatchesOfMetadata(t *testing.T) {
	p := newPair(t, t.TempDir())
	defer p.close()
	dir := p.src + strings.Repeat("/"+strings.Repeat("d", 255), 14)
	must(t, os.MkdirAll(dir, 0o755))
	for i := range 600 {
		name := fmt.Sprint(dir, "/", i)
		must(t, os.Mkdir(name, 0o755))
		must(t, unix.Setxattr(name, "user.large", make([]byte, 3900), 0))
		must(t, os.Symlink(strings.Repeat("t", 1000), name+"/link"))
	}
	p.lanes = []Lane{&pipe{r: p.r, onSend: func(b *vzpb.TreeBatch) error {
		if b.Size > batchData+2*batchMeta {
			t.Errorf("a batch of %d bytes", b.Size)
		}
		return nil
	}}}
	p.round(t, true)
}

func TestNoPowersOutsideOfTheIDs(t *testing.T) {
	needRoot(t)
	const base = 1 << 20
	caps := func(root ...byte) []*vzpb.TreeXattr {
		value := append([]byte{1, 0, 0, 2 + byte(len(root)/4), 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, root...)
		return []*vzpb.TreeXattr{{Name: "security.capability", Value: value}}
	}
	for what, c := range map[string]struct {
		e  *vzpb.TreeEntry
		ok bool
	}{
		"set-uid of the host's root":      {&vzpb.TreeEntry{Mode: 0o4755, Gid: base}, false},
		"set-gid of another container":    {&vzpb.TreeEntry{Mode: 0o2755, Uid: base, Gid: 2 * base}, false},
		"capabilities of the host":        {&vzpb.TreeEntry{Uid: base, Gid: base, Xattrs: caps()}, false},
		"its own set-id and capabilities": {&vzpb.TreeEntry{Mode: 0o6755, Uid: base, Gid: base, Xattrs: caps(0, 0, 0x10, 0)}, true},
		"a plain file of the host's root": {&vzpb.TreeEntry{Mode: 0o755}, true},
	} {
		r, err := NewReceiver(t.TempDir(), Limits{IDBase: base, IDCount: 1 << 16})
		must(t, err)
		c.e.Path, c.e.Mode = []byte("f"), c.e.Mode|unix.S_IFREG
		payload, err := proto.Marshal(&vzpb.TreeEntries{Entries: []*vzpb.TreeEntry{c.e}})
		must(t, err)
		if err := r.Apply(t.Context(), &vzpb.TreeBatch{Seq: 1, Size: uint32(len(payload)), Payload: payload}); (err == nil) != c.ok {
			t.Errorf("%s: %v", what, err)
		}
		r.Close()
	}
}

// More names go in one round than a batch holds, and the connection is cut among them.
func TestDeletionsSurviveACut(t *testing.T) {
	p := newPair(t, t.TempDir())
	defer p.close()
	for i := range 3 * batchEntries {
		mustWrite(t, fmt.Sprint(p.src, "/", i), "")
	}
	p.round(t, false)
	must(t, exec.Command("find", p.src, "-type", "f", "-delete").Run())
	if _, err := p.s.Round(t.Context(), []Lane{&pipe{r: p.r, onSend: func(*vzpb.TreeBatch) error { return unix.EPIPE }}}, false); err == nil {
		t.Fatal("there was no cut")
	}
	applied, err := p.r.Resume()
	must(t, err)
	p.s.Resume(applied)
	p.round(t, true)
	sameTrees(t, p)
}

// Data in a large block of a sparse file does not fill the holes around it, and a later hole is made.
func TestHugeSparseFile(t *testing.T) {
	p := newPair(t, t.TempDir())
	defer p.close()
	f, err := os.Create(p.src + "/f")
	must(t, err)
	defer f.Close()
	const size = 8 << 40
	for off := int64(0); off < size; off += size / 16 {
		_, err := f.WriteAt([]byte("data"), off)
		must(t, err)
	}
	if sent := p.round(t, false); sent.Bytes > 16*4096 || p.s.hashes.Load() > 1000 {
		t.Errorf("%d bytes were sent, and the index has %d hashes", sent.Bytes, p.s.hashes.Load())
	}
	must(t, unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, size/2))
	p.round(t, true)
	copied, err := os.Open(p.dst + "/f")
	must(t, err)
	defer copied.Close()
	if at, err := copied.Seek(0, unix.SEEK_DATA); err != nil || at != size/2 {
		t.Errorf("the first data is at %d: %v", at, err)
	}
}

package rootsync

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// canary notes whatever happens in a directory outside of the staging directory.
type canary struct{ fd int }

func newCanary(t testing.TB, dir string) *canary {
	t.Helper()
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	must(t, err)
	t.Cleanup(func() { unix.Close(fd) })
	_, err = unix.InotifyAddWatch(fd, dir, unix.IN_ALL_EVENTS)
	must(t, err)
	return &canary{fd}
}

func (c *canary) quiet(t testing.TB) {
	t.Helper()
	buf := make([]byte, 4096)
	if n, err := unix.Read(c.fd, buf); err != unix.EAGAIN {
		t.Errorf("something outside of the staging directory was touched: %x (%v)", buf[:max(n, 0)], err)
	}
}

// batch encodes entries as a sender would.
func batch(t testing.TB, seq uint64, data []byte, entries ...*vzpb.TreeEntry) *vzpb.TreeBatch {
	t.Helper()
	payload, err := proto.MarshalOptions{}.MarshalAppend(bytes.Clone(data), &vzpb.TreeEntries{Entries: entries})
	must(t, err)
	return &vzpb.TreeBatch{Seq: seq, After: seq - 1, Size: uint32(len(payload)), DataSize: uint32(len(data)), Payload: payload}
}

const (
	put    = vzpb.TreeAction_TREE_ACTION_PUT
	begin  = vzpb.TreeAction_TREE_ACTION_BEGIN
	write  = vzpb.TreeAction_TREE_ACTION_WRITE
	finish = vzpb.TreeAction_TREE_ACTION_FINISH
	link   = vzpb.TreeAction_TREE_ACTION_LINK
	remove = vzpb.TreeAction_TREE_ACTION_DELETE
	park   = vzpb.TreeAction_TREE_ACTION_PARK
	unpark = vzpb.TreeAction_TREE_ACTION_UNPARK
)

// A hostile source can't write, link, or create anything outside the staging directory, or anything forbidden inside.
func TestHostileStream(t *testing.T) {
	uid, gid := uint32(os.Getuid()), uint32(os.Getgid())
	entry := func(action vzpb.TreeAction, path string, mode uint32) *vzpb.TreeEntry {
		return &vzpb.TreeEntry{Action: action, Path: []byte(path), Mode: mode, Uid: uid, Gid: gid}
	}
	file := func(path string, size uint64, extents ...uint64) *vzpb.TreeEntry {
		e := entry(put, path, unix.S_IFREG|0o644)
		e.Size, e.Extents = size, extents
		return e
	}
	dir := func(path string) *vzpb.TreeEntry { return entry(put, path, unix.S_IFDIR|0o755) }
	symlink := func(path, to string) *vzpb.TreeEntry {
		e := entry(put, path, unix.S_IFLNK|0o777)
		e.Link = []byte(to)
		return e
	}
	hard := func(path, to string) *vzpb.TreeEntry {
		return &vzpb.TreeEntry{Action: link, Path: []byte(path), Link: []byte(to)}
	}
	with := func(e *vzpb.TreeEntry, change func(*vzpb.TreeEntry)) *vzpb.TreeEntry { change(e); return e }
	named := func(e *vzpb.TreeEntry, size int) *vzpb.TreeEntry { e.Known = make([]byte, size); return e }
	device := func(mode uint32, major, minor uint32) *vzpb.TreeEntry {
		return with(entry(put, "a", mode), func(e *vzpb.TreeEntry) { e.Rdev = unix.Mkdev(major, minor) })
	}
	parked := func(action vzpb.TreeAction, path string, n uint32) *vzpb.TreeEntry {
		return &vzpb.TreeEntry{Action: action, Path: []byte(path), Parked: n}
	}
	for name, c := range map[string]struct {
		data    int // bytes of content in the batch
		entries []*vzpb.TreeEntry
	}{
		"absolute":         {0, []*vzpb.TreeEntry{file("/etc/x", 0)}},
		"parent":           {0, []*vzpb.TreeEntry{file("../x", 0)}},
		"parent inside":    {0, []*vzpb.TreeEntry{dir("a"), file("a/../../x", 0)}},
		"dot":              {0, []*vzpb.TreeEntry{file("./x", 0)}},
		"empty name":       {0, []*vzpb.TreeEntry{dir("a"), file("a//x", 0)}},
		"trailing slash":   {0, []*vzpb.TreeEntry{dir("a/")}},
		"NUL":              {0, []*vzpb.TreeEntry{file("a\x00b", 0)}},
		"long name":        {0, []*vzpb.TreeEntry{file(strings.Repeat("n", 256), 0)}},
		"deep":             {0, []*vzpb.TreeEntry{file(strings.Repeat("d/", 300)+"f", 0)}},
		"unknown shortcut": {0, []*vzpb.TreeEntry{with(file("a", 0), func(e *vzpb.TreeEntry) { e.Base = 1 })}},
		"shortcut through a symlink": {0, []*vzpb.TreeEntry{symlink("s", "OUTSIDE"), {Action: vzpb.TreeAction_TREE_ACTION_SHORTCUT, Path: []byte("s"), Shortcut: 1},
			with(file("a", 0), func(e *vzpb.TreeEntry) { e.Base = 1 })}},
		"root is a file":              {0, []*vzpb.TreeEntry{file("", 0)}},
		"root deleted":                {0, []*vzpb.TreeEntry{entry(remove, "", 0)}},
		"through a symlink":           {0, []*vzpb.TreeEntry{symlink("a", "OUTSIDE"), file("a/x", 0)}},
		"through a relative symlink":  {0, []*vzpb.TreeEntry{symlink("a", "../outside"), file("a/x", 0)}},
		"dir swapped for a symlink":   {0, []*vzpb.TreeEntry{dir("a"), file("a/1", 0), symlink("a", "OUTSIDE"), file("a/x", 0)}},
		"delete through a symlink":    {0, []*vzpb.TreeEntry{symlink("a", "OUTSIDE"), entry(remove, "a/victim", 0), file("a/x", 0)}},
		"content through a symlink":   {3, []*vzpb.TreeEntry{symlink("a", "OUTSIDE/victim"), with(file("a", 3, 0, 6), func(e *vzpb.TreeEntry) { e.Action = write })}},
		"content for a directory":     {3, []*vzpb.TreeEntry{dir("a"), with(file("a", 3, 0, 6), func(e *vzpb.TreeEntry) { e.Action = write })}},
		"content for a fifo":          {3, []*vzpb.TreeEntry{entry(put, "a", unix.S_IFIFO|0o600), with(file("a", 3, 0, 6), func(e *vzpb.TreeEntry) { e.Action = write })}},
		"hard link out, absolute":     {0, []*vzpb.TreeEntry{hard("a", "OUTSIDE/victim")}},
		"hard link out, parent":       {0, []*vzpb.TreeEntry{hard("a", "../outside/victim")}},
		"hard link through a symlink": {0, []*vzpb.TreeEntry{symlink("s", "OUTSIDE"), hard("a", "s/victim")}},
		"hard link to a directory":    {0, []*vzpb.TreeEntry{dir("d"), hard("a", "d")}},
		"parked from outside":         {0, []*vzpb.TreeEntry{symlink("s", "OUTSIDE"), parked(park, "s/victim", 1)}},
		"a directory parked":          {0, []*vzpb.TreeEntry{dir("d"), parked(park, "d", 1)}},
		"not parked":                  {0, []*vzpb.TreeEntry{parked(unpark, "a", 1)}},
		"more content than announced": {11, []*vzpb.TreeEntry{file("a", 10, 0, 22)}},
		"more content than came":      {10, []*vzpb.TreeEntry{file("a", 100, 0, 200)}},
		"content of nothing":          {10, []*vzpb.TreeEntry{file("a", 0)}},
		"half an extent":              {0, []*vzpb.TreeEntry{file("a", 10, 0)}},
		"named, never offered":        {0, []*vzpb.TreeEntry{named(file("a", 600, 0, 1200), 32)}},
		"named by half a digest":      {0, []*vzpb.TreeEntry{named(file("a", 600, 0, 1200), 16)}},
		"named in two extents":        {0, []*vzpb.TreeEntry{named(file("a", 600, 0, 600, 0, 600), 32)}},
		"named, huge":                 {0, []*vzpb.TreeEntry{named(file("a", 1<<40, 0, 1<<41), 32)}},
		"empty extent":                {0, []*vzpb.TreeEntry{file("a", 10, 0, 0)}},
		"offset wraps":                {8, []*vzpb.TreeEntry{file("a", 10, math.MaxUint64-2, 16)}},
		"offset wraps later":          {8, []*vzpb.TreeEntry{file("a", 10, 0, 8, math.MaxUint64-2, 8)}},
		"huge file":                   {0, []*vzpb.TreeEntry{file("a", 1<<63)}},
		"huge hole":                   {0, []*vzpb.TreeEntry{file("a", 10, 1<<62, 1<<63|1)}},
		"block device":                {0, []*vzpb.TreeEntry{device(unix.S_IFBLK|0o600, 8, 0)}},
		"memory device":               {0, []*vzpb.TreeEntry{device(unix.S_IFCHR|0o600, 1, 1)}},
		"unknown kind":                {0, []*vzpb.TreeEntry{entry(put, "a", 0o130000)}},
		"unknown action":              {0, []*vzpb.TreeEntry{entry(99, "a", unix.S_IFREG)}},
		"host's xattr": {0, []*vzpb.TreeEntry{with(dir("a"), func(e *vzpb.TreeEntry) {
			e.Xattrs = []*vzpb.TreeXattr{{Name: "trusted.overlay.redirect", Value: []byte("/etc")}}
		})}},
		"long xattr": {0, []*vzpb.TreeEntry{with(dir("a"), func(e *vzpb.TreeEntry) {
			e.Xattrs = []*vzpb.TreeXattr{{Name: "user.x", Value: make([]byte, 70000)}}
		})}},
		"long symlink":    {0, []*vzpb.TreeEntry{symlink("a", strings.Repeat("x", 5000))}},
		"too many bytes":  {700_000, []*vzpb.TreeEntry{file("a", 700_000, 0, 1_400_000)}},
		"too many blocks": {200, []*vzpb.TreeEntry{file("a", 1<<30, bytesApart(200, 8192)...)}},
		"too many files":  {0, []*vzpb.TreeEntry{dir("1"), dir("2"), dir("3"), dir("4"), dir("5"), dir("6"), dir("7")}},
	} {
		t.Run(name, func(t *testing.T) {
			base := t.TempDir()
			outside, staging := filepath.Join(base, "outside"), filepath.Join(base, "staging")
			must(t, os.Mkdir(outside, 0o755))
			must(t, os.Mkdir(staging, 0o755))
			mustWrite(t, filepath.Join(outside, "victim"), "unharmed")
			r, err := NewReceiver(staging, Limits{Bytes: 600_000, Inodes: 6})
			must(t, err)
			defer r.Close()
			watch := newCanary(t, outside)
			for _, e := range c.entries {
				e.Link = []byte(strings.ReplaceAll(string(e.Link), "OUTSIDE", outside))
			}
			err = r.Apply(t.Context(), batch(t, 1, make2(c.data, 'x'), c.entries...))
			watch.quiet(t)
			if err == nil {
				t.Error("accepted")
			}
			if strings.HasPrefix(name, "too many") && !errors.As(err, new(*LimitError)) {
				t.Errorf("error is %v, not a LimitError", err)
			}
			if r.Apply(t.Context(), batch(t, 2, nil, dir("more"))) == nil {
				t.Error("a batch was accepted after a refused one")
			}
			next, err := NewReceiver(staging, Limits{}) // of another attempt
			must(t, err)
			defer next.Close()
			if left, err := os.ReadDir(staging); err != nil || len(left) > 0 {
				t.Errorf("it still takes room: %v, %v", left, err)
			}
		})
	}
}

// bytesApart are n extents of one byte each.
func bytesApart(n int, gap uint64) (x []uint64) {
	for range n {
		x = append(x, gap, 2)
	}
	return x
}

// Batches that don't fit into the order, or are not what they say, are refused before anything of them is looked at.
func TestHostileBatches(t *testing.T) {
	good := func() *vzpb.TreeBatch { return batch(t, 1, nil, &vzpb.TreeEntry{Mode: unix.S_IFDIR | 0o755}) }
	for name, change := range map[string]func(*vzpb.TreeBatch){
		"replayed":                          func(b *vzpb.TreeBatch) { b.Seq = 0 },
		"after itself":                      func(b *vzpb.TreeBatch) { b.After = b.Seq },
		"bomb":                              func(b *vzpb.TreeBatch) { b.Payload, b.Compression = bomb(), 1 },
		"bomb of an announced GiB":          func(b *vzpb.TreeBatch) { b.Payload, b.Compression, b.Size = bomb(), 1, 1<<30 },
		"shorter":                           func(b *vzpb.TreeBatch) { b.Size++ },
		"more content than bytes":           func(b *vzpb.TreeBatch) { b.DataSize = b.Size + 1 },
		"unknown compression":               func(b *vzpb.TreeBatch) { b.Compression = 7 },
		"no entries":                        func(b *vzpb.TreeBatch) { b.Payload, b.Size = []byte{0xff, 0xff}, 2 },
		"sparse map of ten million regions": func(b *vzpb.TreeBatch) { b.Payload = sparseMap(10_000_000); b.Size = uint32(len(b.Payload)) },
		// As many as fit into a batch: they are taken one after the other, and none without content of its own.
		"sparse map of a million regions": func(b *vzpb.TreeBatch) { b.Payload = sparseMap(1_000_000); b.Size = uint32(len(b.Payload)) },
	} {
		t.Run(name, func(t *testing.T) {
			r, err := NewReceiver(t.TempDir(), Limits{Bytes: 1 << 20})
			must(t, err)
			defer r.Close()
			b := good()
			change(b)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if r.Apply(t.Context(), b) == nil {
				t.Error("accepted")
			}
			runtime.ReadMemStats(&after)
			if used := after.TotalAlloc - before.TotalAlloc; used > 32<<20 {
				t.Errorf("%d bytes of memory for a refused batch", used)
			}
		})
	}
}

// bomb is a KiB that says it holds a TiB. There are 32 MiB in it, the most that a frame of this size can have: blocks of one byte 128 Ki times.
func bomb() []byte {
	const window, sizeIsThere = 7 << 3, 3 << 6 // of 128 KiB; RFC 8878, 3.1.1.1
	b := binary.LittleEndian.AppendUint32(nil, 0xfd2fb528)
	b = binary.LittleEndian.AppendUint64(append(b, sizeIsThere, window), 1<<40)
	for range 250 {
		const repeated = 1 << 1
		b = append(b, byte(repeated|(128<<10)<<3&0xff), byte((128<<10)<<3>>8&0xff), byte((128<<10)<<3>>16), 0)
	}
	return b
}

// sparseMap is the entry of a file with n pieces of one byte each, encoded.
func sparseMap(n int) []byte {
	const extents = 11 // TreeEntry.extents
	pieces := bytes.Repeat(append(protowire.AppendVarint(nil, 8192), 2), n)
	e, err := proto.Marshal(&vzpb.TreeEntry{Path: []byte("a"), Mode: unix.S_IFREG, Size: 1 << 40})
	if err != nil {
		panic(err)
	}
	e = protowire.AppendBytes(protowire.AppendTag(e, extents, protowire.BytesType), pieces)
	return protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), e)
}

// swapEnv tells a copy of this program to be the other process of [TestRacingSymlink], in that directory.
const swapEnv = "VZ_TEST_SWAP"

func TestMain(m *testing.M) {
	dir := os.Getenv(swapEnv)
	if dir == "" {
		os.Exit(m.Run())
	}
	a, b := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	for { // until it is killed
		if err := unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE); err != nil {
			panic(err)
		}
	}
}

// While another process swaps a directory for a link out of the tree, as fast as it can, nothing ever lands outside.
func TestRacingSymlink(t *testing.T) {
	base := t.TempDir()
	outside, staging := filepath.Join(base, "outside"), filepath.Join(base, "staging")
	must(t, os.Mkdir(outside, 0o755))
	must(t, os.Mkdir(staging, 0o755))
	r, err := NewReceiver(staging, Limits{})
	must(t, err)
	defer r.Close()
	must(t, os.Mkdir(filepath.Join(staging, "a"), 0o755))
	must(t, os.Symlink(outside, filepath.Join(staging, "b")))
	watch := newCanary(t, outside)
	swapper := exec.Command(os.Args[0])
	swapper.Env = append(os.Environ(), swapEnv+"="+staging)
	must(t, swapper.Start())
	uid, gid := uint32(os.Getuid()), uint32(os.Getgid())
	inside := 0
	for range 100_000 {
		a := r.applier(nil)
		if a.entry(&vzpb.TreeEntry{Path: []byte("a/x"), Mode: unix.S_IFREG | 0o600, Uid: uid, Gid: gid}) == nil {
			inside++
		}
		a.close()
	}
	must(t, swapper.Process.Kill())
	_ = swapper.Wait() // killed
	watch.quiet(t)
	if inside == 0 || inside == 100_000 {
		t.Errorf("no race: %d of 100000 went in", inside)
	}
}

func TestForbiddenDeviceIsNamedAtTheSource(t *testing.T) {
	needRoot(t)
	p := newPair(t, t.TempDir())
	defer p.close()
	must(t, unix.Mknod(filepath.Join(p.src, "mem"), unix.S_IFCHR|0o600, int(unix.Mkdev(1, 1))))
	if _, err := p.s.Round(t.Context(), p.lanes, false); err == nil || !strings.Contains(err.Error(), "device node 1:1") {
		t.Fatalf("error %v", err)
	}
}

// Whatever bytes come, Apply returns.
func FuzzApply(f *testing.F) {
	f.Add([]byte{}, uint32(0))
	p, err := proto.Marshal(&vzpb.TreeEntries{Entries: []*vzpb.TreeEntry{{Path: []byte("a"), Mode: unix.S_IFREG, Size: 4, Extents: []uint64{0, 8}}}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(append([]byte("data"), p...), uint32(4))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, payload []byte, data uint32) {
		r, err := NewReceiver(dir, Limits{Bytes: 1 << 20, Inodes: 100})
		must(t, err)
		defer r.Close()
		_ = r.Apply(t.Context(), &vzpb.TreeBatch{Seq: 1, Size: uint32(len(payload)), DataSize: data, Payload: bytes.Clone(payload)})
	})
}

func FuzzCheckPath(f *testing.F) {
	for _, s := range []string{"", "a", "a/b", "../a", "/a", "a/./b", "a//b", "\xff\n"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if CheckPath(s) == nil && (filepath.IsAbs(s) || filepath.Clean(s) != s || !filepath.IsLocal(s)) {
			t.Fatalf("%q accepted", s)
		}
	})
}

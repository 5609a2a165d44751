package blockwatch

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

const fileSize = 8 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// watched is a file of random bytes on an image.
func watched(t *testing.T) (*os.File, *Device) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: mounts")
	}
	dir := t.TempDir()
	const script = `cd "$0"; truncate -s 256M image; mke2fs -q -t ext4 -b 4096 image; mkdir mnt; mount -o loop,nobarrier,discard image mnt; head -c 8M /dev/urandom >mnt/f`
	if out, err := exec.Command("sh", "-ec", script, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir+"/mnt", unix.MNT_DETACH) })
	f, err := os.OpenFile(dir+"/mnt/f", os.O_RDWR, 0)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	d, err := Watch(int(f.Fd()))
	must(t, err)
	t.Cleanup(d.Close)
	return f, d
}

func total(list []Range) (n int64) {
	for _, r := range list {
		n += r.To - r.From
	}
	return n
}

func TestEveryWayOfWriting(t *testing.T) {
	f, d := watched(t)
	fd, random := int(f.Fd()), rand.NewChaCha8([32]byte{})
	direct, err := os.OpenFile(f.Name(), os.O_RDWR|unix.O_DIRECT, 0)
	must(t, err)
	defer direct.Close()
	mapped, err := unix.Mmap(fd, 0, fileSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(mapped)
	page, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	must(t, err)
	defer unix.Munmap(page)
	allocate := func(mode uint32) func(int64) error {
		return func(at int64) error { return errors.Join(unix.Fallocate(fd, mode, at, 8192), f.Truncate(fileSize)) }
	}
	ways := []struct {
		name  string
		local bool // most of the file stays known
		do    func(at int64) error
	}{
		{"write", true, func(at int64) error { _, err := f.WriteAt(page[:100], at+4050); return err }},
		{"direct", true, func(at int64) error { _, err := direct.WriteAt(page, at); return err }},
		{"store", true, func(int64) error { mapped[12345]++; return nil }},
		{"copy", true, func(at int64) error { _, err := unix.CopyFileRange(fd, new(at+8192), fd, &at, 4096, 0); return err }},
		{"punch", true, allocate(unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE)},
		{"zero", true, allocate(unix.FALLOC_FL_ZERO_RANGE)},
		{"collapse", false, allocate(unix.FALLOC_FL_COLLAPSE_RANGE)},
		{"insert", false, allocate(unix.FALLOC_FL_INSERT_RANGE)},
		{"truncate", false, func(at int64) error { return errors.Join(f.Truncate(at+7), f.Truncate(fileSize)) }},
	}
	_, mark, err := d.Unchanged(fd, fileSize, nil)
	must(t, err)
	for _, way := range ways {
		for range 4 {
			before, err := os.ReadFile(f.Name())
			must(t, err)
			_, _ = random.Read(page)
			must(t, way.do(int64(random.Uint64()%2000)*4096))
			var same []Range
			same, mark, err = d.Unchanged(fd, fileSize, mark)
			must(t, err)
			after, err := os.ReadFile(f.Name())
			must(t, err)
			for _, r := range same {
				if !bytes.Equal(before[r.From:r.To], after[r.From:r.To]) {
					t.Fatalf("%s: %v has changed", way.name, r)
				}
			}
			if way.local && total(same) < fileSize/2 {
				t.Errorf("%s: only %v is known to be unchanged", way.name, same)
			}
		}
	}
}

func TestMissedRequestProvesNothing(t *testing.T) {
	f, d := watched(t)
	_, mark, err := d.Unchanged(int(f.Fd()), fileSize, nil)
	must(t, err)
	for _, request := range []uint{unix.PERF_EVENT_IOC_DISABLE, unix.PERF_EVENT_IOC_ENABLE} {
		_, err = f.WriteAt([]byte("x"), 0)
		must(t, errors.Join(err, f.Sync()))
		for _, r := range shared.rings {
			must(t, unix.IoctlSetInt(r.fd, request, 0))
		}
	}
	for _, want := range []int64{0, fileSize} {
		var same []Range
		same, mark, err = d.Unchanged(int(f.Fd()), fileSize, mark)
		if err != nil || (total(same) == 0) != (want == 0) {
			t.Errorf("%v, %v; want %d bytes", same, err, want)
		}
	}
}

func FuzzFormat(f *testing.F) {
	f.Add("ID: 5\n dev; offset:8; size:4; sector; offset:16; size:8; nr_sector; offset:24; size:4; rwbs[8]; offset:32; size:8;", make([]byte, 40))
	f.Fuzz(func(t *testing.T, text string, raw []byte) {
		if parsed, err := parseFormat(text); err == nil {
			if _, ok := parsed.decode(raw); ok && len(raw) < 8 {
				t.Errorf("%d bytes were decoded", len(raw))
			}
		}
	})
}

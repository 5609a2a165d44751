package durable

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/disktest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mount makes a small file system with a reserve, and a directory lib.
func mount(t *testing.T, mkfs string) string {
	if os.Geteuid() != 0 {
		t.Skip("needs root: mounts")
	}
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	if out, err := exec.Command("sh", "-ec", `truncate -s 320M "$0"; `+mkfs+` "$0"; mount -o loop "$0" "$1"`, image, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	must(t, Refill(dir))
	must(t, os.Mkdir(dir+"/lib", 0o700))
	return dir
}

// Records and logs are written while somebody takes whatever becomes free.
func TestFullDisk(t *testing.T) {
	const ext4, xfs, btrfs = "mkfs.ext4 -q -m 0 -N 4096", "mkfs.xfs -q", "mkfs.btrfs -q -m single"
	for name, tt := range map[string]struct {
		mkfs           string
		blocks, inodes bool
	}{
		"ext4 blocks": {ext4, true, false}, "ext4 inodes": {ext4, false, true},
		"xfs blocks": {xfs, true, false}, "xfs inodes": {xfs, true, true},
		"btrfs data": {btrfs, true, false}, "btrfs metadata": {btrfs, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := mount(t, tt.mkfs)
			early, err := OpenLog(dir + "/lib/early")
			must(t, err)
			defer early.Close()
			filler, err := disktest.NewFiller(dir + "/guest")
			must(t, err)
			filler.Blocks, filler.Inodes = tt.blocks, tt.inodes
			must(t, filler.Fill())
			record := bytes.Repeat([]byte("record\n"), 700)
			if err := os.WriteFile(dir+"/lib/plain", record, 0o600); !Full(err) {
				t.Fatalf("the disk is not full: %v", err)
			}
			stop := filler.Keep(time.Microsecond)
			defer func() { must(t, stop()) }()

			has := func(path string, want []byte) {
				t.Helper()
				if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("%s has %d bytes, want %d: %v", path, len(got), len(want), err)
				}
			}
			appendTo := func(log *os.File) {
				t.Helper()
				for range 4 {
					must(t, Append(log, record))
					must(t, log.Sync())
				}
				has(log.Name(), bytes.Repeat(record, 4))
			}
			appendTo(early)
			for i := range 10 {
				state := fmt.Appendf(record[:len(record):len(record)], "%d", i)
				must(t, WriteFile(dir+"/lib/state", state, 0o600))
				has(dir+"/lib/state", state)
				log, err := OpenLog(fmt.Sprint(dir, "/lib/log", i))
				must(t, err)
				appendTo(log)
				must(t, log.Close())
				must(t, os.Remove(log.Name()))
			}
			left, err := os.ReadDir(filepath.Join(dir, ReserveName))
			must(t, err)
			t.Logf("20 files took %d spares", Spares-len(left))
		})
	}
}

func TestReserveIsSpentAndRefilled(t *testing.T) {
	dir := mount(t, "mkfs.ext4 -q -m 0")
	reserve := filepath.Join(dir, ReserveName)
	spares, err := filepath.Glob(reserve + "/*")
	must(t, err)
	for _, spare := range spares[2:] {
		must(t, os.Remove(spare))
	}
	must(t, os.WriteFile(spares[0], []byte("half of a longer record, from before a crash"), 0o600))
	filler, err := disktest.NewFiller(dir + "/guest")
	must(t, err)
	filler.Blocks = true
	must(t, filler.Fill())

	path := dir + "/lib/state"
	must(t, WriteFile(path, []byte("one"), 0o600))
	must(t, filler.Fill())
	if err := WriteFile(path, []byte("two"), 0o600); !Full(err) {
		t.Errorf("without a spare: %v, want a full disk", err)
	}
	if got, err := os.ReadFile(path); string(got) != "one" {
		t.Errorf("the record is %q: %v", got, err)
	}
	if err := Refill(dir); !Full(err) {
		t.Errorf("refill of a full disk: %v", err)
	}
	must(t, filler.Close())
	must(t, Refill(dir))
	if spares, _ = filepath.Glob(reserve + "/*"); len(spares) != Spares {
		t.Errorf("%d spares, want %d", len(spares), Spares)
	}
}

package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func rootDir(t *testing.T) string {
	if os.Geteuid() != 0 {
		t.Skip("needs root: owners and mounts")
	}
	return t.TempDir()
}

// mounted returns a new file system of 400 MiB.
func mounted(t *testing.T, mkfs string) string {
	dir := rootDir(t)
	sh(t, dir, "truncate -s 400M disk; "+mkfs+" -q disk; mkdir mnt; mount -o loop disk mnt")
	t.Cleanup(func() { _ = unix.Unmount(dir+"/mnt", unix.MNT_DETACH) })
	return dir + "/mnt"
}

func newRoot(t *testing.T, dir string, d cluster.Disk) (*Store, string) {
	t.Helper()
	s, err := Open(dir, hostconfig.Config{})
	must(t, err)
	root := filepath.Join(dir, "101")
	t.Cleanup(func() { must(t, s.Remove(root)) })
	must(t, s.Driver(d.Layout).Create(t.Context(), root, d))
	return s, root
}

func free(t *testing.T, dir string) int64 {
	var st unix.Statfs_t
	must(t, errors.Join(sys.SyncFS(dir), unix.Statfs(dir, &st)))
	return int64(st.Bavail) * st.Bsize
}

func TestCopyTree(t *testing.T) {
	for seed := range uint64(8) {
		from, to := rootDir(t), t.TempDir()
		must(t, treetest.Grow(rand.New(rand.NewPCG(seed, 0)), from, 150))
		must(t, CopyTree(t.Context(), from, to, Shift{}))
		must(t, treetest.Compare(from, to, treetest.Options{}))
	}
}

func TestCopyTreeShiftsIDs(t *testing.T) {
	const a, b = 100000, 300000
	words := func(all ...uint32) []byte { v, _ := binary.Append(nil, binary.LittleEndian, all); return v }
	acl := func(user uint32) []byte {
		const anyone = 1<<32 - 1
		return words(2, 7<<16|1, anyone, 4<<16|2, user, 5<<16|4, anyone, 5<<16|0x10, anyone, 5<<16|0x20, anyone)
	}
	plain, first, second := rootDir(t), t.TempDir(), t.TempDir()
	sh(t, plain, "echo >ping; chown 5:6 ping; chmod 4755 ping")
	must(t, unix.Setxattr(plain+"/ping", "security.capability", words(0x02000001, 1<<unix.CAP_NET_RAW, 0, 0, 0), 0))
	must(t, unix.Setxattr(plain+"/ping", "system.posix_acl_access", acl(7), 0))
	must(t, CopyTree(t.Context(), plain, first, Shift{To: a}))
	must(t, CopyTree(t.Context(), first, second, Shift{a, b}))
	var st unix.Stat_t
	must(t, unix.Stat(second+"/ping", &st))
	if st.Uid != b+5 || st.Gid != b+6 || st.Mode&0o7777 != 0o4755 {
		t.Errorf("owner %d:%d, mode %o", st.Uid, st.Gid, st.Mode)
	}
	for name, want := range map[string][]byte{"security.capability": words(0x03000001, 1<<unix.CAP_NET_RAW, 0, 0, 0, b), "system.posix_acl_access": acl(b + 7)} {
		got := make([]byte, 100)
		if n, err := unix.Getxattr(second+"/ping", name, got); err != nil || string(got[:n]) != string(want) {
			t.Errorf("%s: %x, %v; want %x", name, got, err, want)
		}
	}
}

// The spec alone has to tell which inode numbers an image has.
func TestImageHasItsGeometry(t *testing.T) {
	for _, size := range [][2]uint64{{16 << 20, 0}, {16 << 20, 4096}, {130 << 20, 128}, {144 << 20, 36864}, {1<<30 + 5000, 0}, {20 << 30, 123457}} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			d := cluster.Disk{Layout: cluster.LayoutImage, Bytes: size[0], Inodes: size[1]}
			s, root := newRoot(t, rootDir(t), d)
			must(t, s.Of(root).Resize(t.Context(), root, d)) // compares the superblock
			var st unix.Stat_t
			must(t, unix.Stat(root, &st))
			if u, _ := s.Of(root).Usage(root); u.MaxInodes != d.Geometry().Inodes() || u.MaxBytes > d.Bytes || u.MaxBytes < d.Bytes/2 || st.Ino != 12 {
				t.Errorf("%+v, root inode %d; want %d inodes", u, st.Ino, d.Geometry().Inodes())
			}
		})
	}
}

func TestImageIsMountedAgain(t *testing.T) {
	dir := rootDir(t)
	s, root := newRoot(t, dir, cluster.Disk{Layout: cluster.LayoutImage, Bytes: 32 << 20})
	files, err := s.Of(root).Mount(t.Context(), root)
	must(t, err)
	held, err := os.Create(root + "/file")
	must(t, err)
	defer held.Close()
	must(t, unix.Unmount(filepath.Dir(files), unix.MNT_DETACH))
	if _, err := os.Stat(root); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("an unmounted image must not pass for an empty root: %v", err)
	}
	_, err = s.Of(root).Mount(t.Context(), root)
	must(t, err)
	_, err = held.WriteString("one file system")
	must(t, err)
	if b, _ := os.ReadFile(root + "/file"); string(b) != "one file system" {
		t.Errorf("read %q: the image is mounted twice", b)
	}
	if err := s.Of(root).Resize(t.Context(), root, cluster.Disk{Bytes: 16 << 20}); !errors.Is(err, ErrOffline) {
		t.Errorf("shrink: %v", err)
	}
	must(t, s.Remove(root))
	if left, _ := filepath.Glob(dir + "/.images/[A-Z0-9]*"); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestQgroups(t *testing.T) {
	dir := mounted(t, "mkfs.btrfs")
	if q := ProbeQuota(dir); q != "" {
		t.Fatalf("quota %q before it is enabled", q)
	}
	sh(t, dir, "btrfs quota enable .; btrfs quota rescan -w .")
	s, root := newRoot(t, dir, cluster.Disk{Bytes: 8 << 20})
	write := func(name string, mib int) error { return os.WriteFile(root+"/"+name, make([]byte, mib<<20), 0o600) }
	must(t, write("fits", 4))
	must(t, sys.SyncFS(root))
	if u, ok := s.Of(root).Usage(root); !ok || u.MaxBytes != 8<<20 || u.Bytes < 4<<20 || u.Bytes > 5<<20 {
		t.Errorf("usage: %+v, %v", u, ok)
	}
	if err := write("beyond", 8); !errors.Is(err, unix.EDQUOT) {
		t.Errorf("beyond the quota: %v", err)
	}
	must(t, s.Of(root).Resize(t.Context(), root, cluster.Disk{Bytes: 8 << 20, Unlimited: true}))
	must(t, write("beyond", 16))
	if disks := Disks(root); len(disks) != 1 || !strings.Contains(disks[0], "/loop") {
		t.Errorf("disks: %v", disks)
	}
}

func TestRootsShareATemplate(t *testing.T) {
	for _, mkfs := range []string{"mkfs.xfs", "mkfs.btrfs"} {
		t.Run(mkfs, func(t *testing.T) {
			dir, unpacked := mounted(t, mkfs), 0
			s, err := Open(dir, hostconfig.Config{})
			must(t, err)
			before := free(t, dir)
			for i := range uint32(5) {
				root, base := fmt.Sprint(dir, "/10", i), (i+1)*cluster.IDRange
				must(t, s.Driver(cluster.LayoutDir).Create(t.Context(), root, cluster.Disk{}))
				must(t, s.Populate(t.Context(), root, "digest", base, func(dir string, idBase uint32) error {
					unpacked++
					return errors.Join(os.WriteFile(dir+"/big", make([]byte, 20<<20), 0o644), os.Chown(dir+"/big", int(idBase)+1, 0))
				}))
				var st unix.Stat_t
				if must(t, unix.Stat(root+"/big", &st)); st.Uid != base+1 || st.Size != 20<<20 {
					t.Errorf("owner %d, size %d", st.Uid, st.Size)
				}
			}
			if used := before - free(t, dir); unpacked != 1 || used > 30<<20 {
				t.Errorf("unpacked %d times into %d MiB", unpacked, used>>20)
			}
		})
	}
}

func TestImagesOnBtrfsHaveNoDirectIO(t *testing.T) {
	s, root := newRoot(t, mounted(t, "mkfs.btrfs"), cluster.Disk{Layout: cluster.LayoutImage, Bytes: 64 << 20})
	file, _, err := s.images.locate(root)
	must(t, err)
	device := "$(losetup -nO NAME -j " + file + ")"
	buffered := "test $(losetup -nO DIO " + device + ") = 0"
	sh(t, "/", buffered+"; losetup --direct-io=on "+device)
	must(t, s.BufferImages())
	sh(t, "/", buffered)
}

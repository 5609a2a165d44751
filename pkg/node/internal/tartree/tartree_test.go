package tartree

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func words(ws ...uint32) (b []byte) {
	for _, w := range ws {
		b = binary.LittleEndian.AppendUint32(b, w)
	}
	return b
}

// build makes the same tree for each range of IDs.
func build(t *testing.T, base uint32) string {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	const none = 1<<32 - 1
	acl := words(2, 7<<16|0x01, none, 5<<16|0x02, base+33, 5<<16|0x04, none, 5<<16|0x10, none, 0x20, none)
	caps := words(0x03000001, 1<<13, 0, 0, 0, base)
	if base == 0 {
		caps = words(0x02000001, 1<<13, 0, 0, 0)
	}
	check(t, os.Mkdir(at("acl"), 0o750), os.WriteFile(at("acl/older"), nil, 0o600), os.WriteFile(at("ping"), []byte("x"), 0o755),
		os.WriteFile(at("\xff\n"+strings.Repeat("n", 200)), []byte("y"), 0o644), os.Link(at("ping"), at("same")), os.Symlink("/etc", at("out")),
		unix.Mkfifo(at("fifo"), 0o640), os.WriteFile(at("holes"), []byte("start"), 0o644), os.Truncate(at("holes"), 8<<20))
	check(t, filepath.WalkDir(dir, func(p string, _ fs.DirEntry, _ error) error {
		when := unix.NsecToTimespec(1e18 + 7)
		return errors.Join(os.Lchown(p, int(base)+1, int(base)+2), unix.UtimesNanoAt(unix.AT_FDCWD, p, []unix.Timespec{when, when}, unix.AT_SYMLINK_NOFOLLOW))
	}))
	check(t, unix.Setxattr(at("acl"), fstree.AccessACL, acl, 0), unix.Setxattr(at("acl"), fstree.DefaultACL, acl, 0), unix.Chmod(at("ping"), 0o4755),
		unix.Setxattr(at("ping"), fstree.Capabilities, caps, 0), unix.Setxattr(at("holes"), "user.a=b%3D", []byte("\x00\n"), 0))
	return dir
}

func describe(t *testing.T, dir string) string {
	var out strings.Builder
	check(t, filepath.WalkDir(dir, func(p string, d fs.DirEntry, _ error) error {
		var st unix.Stat_t
		check(t, unix.Lstat(p, &st))
		link, _ := os.Readlink(p)
		fmt.Fprintf(&out, "%q %o %d:%d %d %v %s", p[len(dir):], st.Mode, st.Uid, st.Gid, st.Nlink, st.Mtim, link)
		if d.Type().IsRegular() {
			b, err := os.ReadFile(p)
			check(t, err)
			fmt.Fprintf(&out, " %d %q small:%t", len(b), bytes.TrimRight(b, "\x00"), st.Blocks < 1024)
		}
		buf := make([]byte, 4096)
		n, _ := unix.Llistxattr(p, buf)
		for _, name := range slices.Sorted(strings.SplitSeq(string(buf[:n]), "\x00")) {
			if n, err := unix.Lgetxattr(p, name, buf); err == nil {
				fmt.Fprintf(&out, " %s=%x", name, buf[:n])
			}
		}
		out.WriteString("\n")
		return nil
	}))
	return out.String()
}

func pack(t *testing.T, dir string, base uint32) *bytes.Buffer {
	var out bytes.Buffer
	w, err := backup.NewWriter(&out, backup.ManifestOf(cluster.Container{}), false)
	check(t, err)
	check(t, Pack(t.Context(), w, dir, Options{Tree: backup.RootTree, IDBase: base}), w.Finish())
	return &out
}

func extract(t *testing.T, archive *bytes.Buffer, base uint32, limit uint64) (string, error) {
	r, err := backup.NewReader(archive)
	check(t, err)
	dir := t.TempDir()
	return dir, Extract(t.Context(), r, dir, Options{Tree: backup.RootTree, IDBase: base, MaxBytes: limit})
}

func TestShift(t *testing.T) {
	for _, bases := range [][2]uint32{{1000000, 2000000}, {1000000, 0}, {0, 1000000}} {
		dir, err := extract(t, pack(t, build(t, bases[0]), bases[0]), bases[1], 1<<20) // holes do not count
		check(t, err)
		if got, want := describe(t, dir), describe(t, build(t, bases[1])); got != want {
			t.Errorf("%v:\n%s\nwant\n%s", bases, got, want)
		}
	}
	if _, err := extract(t, pack(t, build(t, 0), 0), 0, 100); !errors.Is(err, ErrTooLarge) {
		t.Error("over the limit:", err)
	}
}

func TestGNUTar(t *testing.T) {
	dir := t.TempDir()
	cmd := exec.Command("tar", "--numeric-owner", "--xattrs", "--xattrs-include=*", "-xpf", "-", "-C", dir)
	cmd.Stdin = pack(t, build(t, 1000000), 1000000)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want := build(t, 0)
	for _, d := range []string{filepath.Join(dir, "rootfs"), want} { // tar lets it inherit the default ACL
		_ = unix.Removexattr(filepath.Join(d, "acl/older"), fstree.AccessACL)
	}
	if got, want := describe(t, filepath.Join(dir, "rootfs")), describe(t, want); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

func TestForeignOwnerBecomesNobody(t *testing.T) {
	dir, err := extract(t, pack(t, build(t, 0), 1000000), 2000000, 0)
	check(t, err)
	if got := describe(t, dir); !strings.Contains(got, "2065534:2065534") {
		t.Error(got)
	}
}

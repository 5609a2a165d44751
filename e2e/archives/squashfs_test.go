package archives

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func littleEndian(values ...any) (b []byte) {
	for _, v := range values {
		b = must(binary.Append(b, binary.LittleEndian, v))
	}
	return b
}

// squashfs is an image of version 4 with directories inside each other. Each has the next one under width names, and the last has a file of zeros.
// No program makes one that names a directory twice.
func squashfs(depth, width int, zeros uint64) []byte {
	const (
		superSize, dirSize, metaSize, blockLog = 96, 32, 8192, 20
		dirType, fileType, longFileType        = 1, 2, 9
		none                                   = ^uint64(0)
	)
	type u16 = uint16
	type u32 = uint32
	block := func(at int) u32 { return u32(at / metaSize * (metaSize + 2)) }
	table := func(data []byte) (out []byte) {
		for part := range slices.Chunk(data, metaSize) {
			out = append(append(out, littleEndian(u16(0x8000|len(part)))...), part...) // not compressed
		}
		return out
	}
	inode := func(kind u16, i int) []byte { return littleEndian(kind, u16(0o755), u16(0), u16(0), u32(0), u32(i+1)) }
	var inodes, listings []byte
	for i := range depth {
		at, next, kind := len(listings), (i+1)*dirSize, u16(dirType)
		if i == depth-1 {
			kind = fileType
		}
		listings = append(listings, littleEndian(u32(width-1), block(next), u32(i+2))...)
		for j := range width {
			listings = append(listings, littleEndian(u16(next%metaSize), u16(0), kind, u16(1), fmt.Appendf(nil, "%02x", j))...)
		}
		inodes = append(inodes, littleEndian(inode(dirType, i), block(at), u32(2), u16(len(listings)-at+3), u16(at%metaSize), u32(i))...)
	}
	inodes = append(inodes, littleEndian(inode(longFileType, depth), uint64(superSize), zeros, zeros, u32(1), ^u32(0), u32(0), ^u32(0), make([]u32, zeros>>blockLog))...)
	inodes, listings = table(inodes), table(listings)
	ids := table(make([]byte, 4))
	listingsAt := uint64(superSize + len(inodes))
	idsAt := listingsAt + uint64(len(listings))
	indexAt := idsAt + uint64(len(ids))
	const gzip, noFragmentsOrAttributes = 1, 0x210
	return littleEndian([]byte("hsqs"), u32(depth+1), u32(0), u32(1<<blockLog), u32(0), u16(gzip), u16(blockLog), u16(noFragmentsOrAttributes), u16(1), u16(4), u16(0),
		uint64(0), indexAt+8, indexAt, none, uint64(superSize), listingsAt, none, none, inodes, listings, ids, idsAt)
}

// A master runs no program on an upload. The command line does, and shares its disk with others.
func TestSquashfs(t *testing.T) {
	r := start(t)
	tmp := t.TempDir()
	check(unix.Mount("tmpfs", tmp, "tmpfs", 0, "size=100m"))
	defer unix.Unmount(tmp, unix.MNT_DETACH)
	r.env = append(r.env, "TMPDIR="+tmp)
	spared := uint64(100 << 20 / 100 * (100 - limittest.Value(t, "part of the free room in `TMPDIR` that a temporary file takes, in percent")))
	const memory, room = `more memory than is allowed \(512 MiB\)`, `more room than .* has`
	for _, c := range []struct {
		name  string
		data  []byte
		want  string
		limit string // of the stack, in KiB
	}{
		{"harmless", squashfs(3, 2, 1<<20), `no root file system in it`, "8192"},
		{"bytes", squashfs(1, 1, 64<<30), room, "8192"},
		{"entries", squashfs(8, 256, 0), memory, "8192"},
		{"long paths", squashfs(10_000, 1, 0), room, "8192"},
		{"depth", squashfs(20_000, 1, 0), `damaged.*too deep`, "512"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r.write(packed(func(p packer) { p.file("rootfs.squashfs", string(c.data)) }))
			r.want(t, `not read here.*not read here`, "import bomb; zstd -dc bomb | tar xO >image; template image")
			for _, script := range []string{"cli image", "vzctl-cluster import bomb --dry-run 2>&1 || true"} {
				if free, _ := watchDisk(tmp, func() { r.want(t, c.want, "ulimit -Ss "+c.limit+"; "+script+`; test -z "$(ls "$TMPDIR")"`) }); free+1<<20 < spared || c.want == room && free > 2*spared {
					t.Errorf("%s has left %d MiB", script, free>>20)
				}
			}
			r.unharmed(t)
		})
	}
	r.want(t, `would be imported`, `tar c -C root . | tar2sqfs -q next; vzctl-cluster template import next next; import good`)
}

// Package randomtree makes random trees with every kind of file, and has rsync compare them with a container's files.
package randomtree

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
)

// Seed is RAPID_SEED, or a new one if that is 0.
func Seed() uint64 {
	if seed, _ := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64); seed != 0 {
		return seed
	}
	return rand.Uint64()
}

// A Tree is a chain of random trees, each at the end of a long way from the one before. rsync cannot name a path beyond PATH_MAX, so it
// compares them one by one.
type Tree struct {
	Root string
	ways []string // to each joint from the one before
}

const joint = "joint" // as in the scripts

// everyKind makes sure of what a random tree may lack.
const everyKind = `cd "$0"; mkdir all; cd all
echo program >setuid; chmod 6755 setuid; ln setuid same
echo later >future; touch -d '2300-01-02 03:04:05.123456789' future; : >past; touch -d 1960-01-01 past
setfattr -n "user.$(printf '\377')=%25 x" -v 0x00ff0a future
mkfifo fifo; setfacl -m u:1000:r,g:33:- fifo; ln fifo fifo2
mknod null c 1 3; mknod whiteout c 0 0
ln -s "$(printf %01000d 0)" long; ln -P long long2
mkdir inherits; : >inherits/older; setfacl -d -m u:5:rwx inherits; : >inherits/younger
echo data | dd of=sparse bs=1 seek=20000000 status=none; truncate -s 30M sparse`

// Grow adds a tree to the directory root, under the name way.
func Grow(t *testing.T, r *rand.Rand, root string) Tree {
	tr := Tree{Root: root}
	at, err := os.Open(tr.Root)
	must(t, err)
	long := func() string { return strings.Repeat(strings.Repeat("w", 200+r.IntN(56))+"/", 14) }
	for i, way := range []string{"", strings.Repeat("d/", 260), long(), long()} {
		part := filepath.Join(tr.Root, "part")
		must(t, os.Mkdir(part, 0o755))
		must(t, treetest.Grow(r, part, 60))
		sh(t, `chown -hR --from=100000 7 "$0"; chown -hR --from=:100000 :7 "$0"; find "$0" -type f -size +2M -exec truncate -s 2M {} +`, part)
		sh(t, everyKind, part)
		must(t, unix.Mknod(part+"/all/socket", unix.S_IFSOCK|0o600, 0))
		if i > 0 {
			must(t, os.Link(tr.Root+"/way/joint/all/past", part+"/all/first"))
		}
		way = "way/" + way
		for name := range strings.SplitSeq(way, "/") {
			if name != "" {
				must(t, unix.Mkdirat(int(at.Fd()), name, 0o755))
				at = descend(t, at, name)
			}
		}
		must(t, unix.Renameat(unix.AT_FDCWD, part, int(at.Fd()), joint))
		at, tr.ways = descend(t, at, joint), append(tr.ways, way+joint)
	}
	must(t, at.Close())
	return tr
}

// descend opens a directory below another, and closes that.
func descend(t *testing.T, from *os.File, path string) *os.File {
	t.Helper()
	defer from.Close()
	fd, err := unix.Openat(int(from.Fd()), path, unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatalf("open %.50s: %v", path, err)
	}
	return os.NewFile(uintptr(fd), path)
}

// compare gives each part of both trees a short name by a mount. It prints what differs.
const compare = `want=$1 got=$2 ids=$3; shift 3
shell="sh -c 'exec \"\$@\"'" filter='-x trusted.SGI_*' # XFS's other name for an ACL
if [ "${ids% *}" != 0 ]; then
	unshare -U sleep 600 >/dev/null 2>&1 &
	holder=$!; trap 'kill $holder' EXIT
	while [ "$(readlink /proc/$holder/ns/user)" = "$(readlink /proc/self/ns/user)" ]; do :; done
	for map in uid_map gid_map; do echo "0 $ids" >/proc/$holder/$map; done
	shell="sh -c 'exec nsenter -U -t $holder \"\$@\"'" filter='-x trusted.*' # which it cannot see
fi
mount -t tmpfs none /mnt; mkdir /mnt/want /mnt/got
mount --bind "$want" /mnt/want; mount --bind "$got" /mnt/got
for way; do
	for side in want got; do (cd -P "/mnt/$side/$way"; mount --no-canonicalize --bind . /mnt/$side); done
	rsync -naHAXci --delete --numeric-ids --modify-window=-1 --exclude=joint -f "$filter" -f '-x system.*' -e "$shell" /mnt/want/ copy:/mnt/got/
	test $(stat -c %b /mnt/got/all/sparse) -lt 2048 || echo holes are filled
	if [ -z "$first" ]; then first=$(stat -c %i /mnt/got/all/past)
	elif [ $(stat -c %i /mnt/got/all/first) != $first ]; then echo a hard link between two parts is lost; fi
done`

// Compare returns a command for the container's host, which prints how its files differ from the tree. They are taken as the container
// sees them: the receiving rsync runs in a user namespace with its IDs.
func (tr Tree) Compare(ct cluster.Container) []string {
	return append([]string{"unshare", "--mount-proc", "sh", "-ec", compare, "sh", tr.Root, "/vz/private/" + ct.CTID + "/", fmt.Sprint(ct.IDBase, cluster.IDRange)}, tr.ways...)
}

// sh runs a script with dir as $0.
func sh(t *testing.T, script, dir string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script, dir).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %.3000s", script, err, out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

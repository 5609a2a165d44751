package trees

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
)

// A tree is a chain of random trees, each at the end of a long way from the one before. rsync cannot name a path beyond PATH_MAX, so it
// compares them one by one.
type tree struct {
	root string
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

func grow(t *testing.T, r *rand.Rand) tree {
	tr := tree{root: unpacked(t)}
	at, err := os.Open(tr.root)
	harness.Check(t, err)
	long := func() string { return strings.Repeat(strings.Repeat("w", 200+r.IntN(56))+"/", 14) }
	for i, way := range []string{"", strings.Repeat("d/", 260), long(), long()} {
		part := filepath.Join(tr.root, "part")
		harness.Check(t, os.Mkdir(part, 0o755))
		harness.Check(t, treetest.Grow(r, part, 60))
		sh(t, `chown -hR --from=100000 7 "$0"; chown -hR --from=:100000 :7 "$0"; find "$0" -type f -size +2M -exec truncate -s 2M {} +`, part)
		sh(t, everyKind, part)
		harness.Check(t, unix.Mknod(part+"/all/socket", unix.S_IFSOCK|0o600, 0))
		if i > 0 {
			harness.Check(t, os.Link(tr.root+"/way/joint/all/past", part+"/all/first"))
		}
		way = "way/" + way
		for name := range strings.SplitSeq(way, "/") {
			if name != "" {
				harness.Check(t, unix.Mkdirat(int(at.Fd()), name, 0o755))
				at = descend(t, at, name)
			}
		}
		harness.Check(t, unix.Renameat(unix.AT_FDCWD, part, int(at.Fd()), joint))
		at, tr.ways = descend(t, at, joint), append(tr.ways, way+joint)
	}
	harness.Check(t, at.Close())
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
const compare = `want=$1 got=$2 shell=$3 filter=$4; shift 4
mount -t tmpfs none /mnt; mkdir /mnt/want /mnt/got
mount --bind "$want" /mnt/want; mount --bind "$got" /mnt/got
for way; do
	for side in want got; do (cd -P "/mnt/$side/$way"; mount --no-canonicalize --bind . /mnt/$side); done
	rsync -naHAXci --delete --numeric-ids --modify-window=-1 --exclude=joint -f "$filter" -f '-x system.*' -e "$shell" /mnt/want/ copy:/mnt/got/
	test $(stat -c %b /mnt/got/all/sparse) -lt 2048 || echo holes are filled
	if [ -z "$first" ]; then first=$(stat -c %i /mnt/got/all/past)
	elif [ $(stat -c %i /mnt/got/all/first) != $first ]; then echo a hard link between two parts is lost; fi
done`

// same has rsync compare the tree with a container's files, as that sees them: the receiving rsync runs in a user namespace with its IDs.
func (tr tree) same(t *testing.T, name, after string) {
	t.Helper()
	ct := record(t, name)
	shell, filter := `sh -c 'exec "$@"'`, "-x trusted.SGI_*" // XFS's other name for an ACL
	if ct.IDBase != 0 {
		ids := []syscall.SysProcIDMap{{HostID: int(ct.IDBase), Size: cluster.IDRange}}
		holder := exec.Command("sleep", "600")
		holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true}
		harness.Check(t, holder.Start())
		defer func() { _, _ = holder.Process.Kill(), holder.Wait() }()
		shell, filter = fmt.Sprintf(`sh -c 'exec nsenter -U -t %d "$@"'`, holder.Process.Pid), "-x trusted.*" // which it cannot see
	}
	args := append([]string{compare, tr.root, "/vz/private/" + ct.CTID + "/", shell, filter}, tr.ways...)
	if out := onNode(t, ct.Node, `script=$1; shift; exec unshare --mount-proc sh -ec "$script" sh "$@"`, args...); out != "" {
		t.Fatalf("after %s on %s:\n%.3000s", after, ct.Node, out)
	}
}

// Random trees go through every path between the three file systems, and rsync finds no difference. RAPID_SEED chooses them; 0 draws new ones.
func TestRandomTrees(t *testing.T) {
	seed, _ := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64)
	if seed == 0 {
		seed = rand.Uint64()
	}
	nodes := []string{ext4, xfs, btrfs}
	for i, first := range nodes {
		t.Run("from "+first, func(t *testing.T) {
			t.Log("seed", seed)
			second, third := nodes[(i+1)%3], nodes[(i+2)%3]
			tr := grow(t, rand.New(rand.NewPCG(seed, uint64(i))))
			name := func(what string) string { temporary(t, what+first); return what + first }
			ct, imported, restored, clone := name("made"), name("imported"), name("restored"), name("clone")
			flags := small
			if i == int(seed%3) {
				flags = append(flags[:len(flags):len(flags)], "--privileged")
			}

			conf := filepath.Join(t.TempDir(), "ve.conf")
			harness.Check(t, os.WriteFile(conf, []byte("ONBOOT=no\n"), 0o600))
			cli(t, append([]string{"import-openvz", "--private", tr.root, "--conf", conf, "--as", imported, "--on", second, "--no-start"}, flags...)...)
			tr.same(t, imported, "import-openvz")
			cli(t, "template", "import", ct, tr.root)
			cli(t, append([]string{"create", ct, "--ostemplate", ct, "--on", first, "--start"}, flags...)...)
			tr.same(t, ct, "create")

			file := filepath.Join(t.TempDir(), "backup")
			cli(t, "backup", ct, "--output", file)
			cli(t, "restore-backup", file, "--as", restored, "--on", second, "--grant", "privileged")
			tr.same(t, restored, "the backup of a running container")
			cli(t, "clone", restored, clone, "--on", third)
			tr.same(t, clone, "the clone of a stopped one")

			cli(t, "snapshot", "create", ct, "whole")
			cli(t, "migrate", ct, "--to", second)
			tr.same(t, ct, "a live migration")
			inGuest(t, ct, "rm -r /way/joint/all; echo x >/way/joint/new")
			cli(t, "snapshot", "restore", ct, "whole")
			tr.same(t, ct, "a snapshot")

			cli(t, "migrate", imported, "--to", first)
			tr.same(t, imported, "a cold migration")
			cli(t, "set", imported, "--layout", "image")
			tr.same(t, imported, "the conversion to an image")
			cli(t, "migrate", imported, "--to", third)
			tr.same(t, imported, "the migration of an image")
			cli(t, "set", imported, "--layout", "dir")
			tr.same(t, imported, "the conversion to a directory")

			for _, name := range []string{ct, imported, restored, clone} {
				if record(t, name).Node != btrfs { // whose quota groups count metadata too
					usageIsDu(t, name)
				}
			}
		})
	}
}

type usage struct{ Usage cluster.Usage }

// usageIsDu stops a container, which has its node measure it again.
func usageIsDu(t *testing.T, name string) {
	t.Helper()
	ct := record(t, name)
	if ct.State != cluster.ContainerRunning {
		cli(t, "start", name)
	}
	cli(t, "stop", name, "--force")
	harness.Check(t, harness.Poll(t.Context(), "the usage of "+name, time.Minute, func() error {
		var doc usage
		harness.Check(t, c.JSON(t.Context(), &doc, "show", name))
		if du := onNode(t, ct.Node, `du -sB1 /vz/private/$1/ | cut -f1`, ct.CTID); du != fmt.Sprint(doc.Usage.DiskBytes) {
			return fmt.Errorf("%d bytes, du says %s", doc.Usage.DiskBytes, du)
		}
		return nil
	}))
}

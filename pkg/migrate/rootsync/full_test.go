package rootsync

import (
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"
)

// fillUp takes every block of both images that a guest could get.
func (p *replica) fillUp(t *testing.T) {
	p.close()
	p.s = nil
	p.sh(t, "for d in . "+p.dst+"; do for i in 1 2; do sync -f $d; ! fallocate -l 1G $d/../filler; done; done")
	p.limits.Bytes = 0
	p.connect(t)
}

func TestRenameInAFullImage(t *testing.T) {
	p := newReplica(t, true, "echo hi >small")
	p.fillUp(t)
	before := describe(t, p.dst)
	p.round(t, true)
	p.sh(t, "mv small other")
	p.round(t, true)
	sameTrees(t, &p.pair)
	p.rollsBackTo(t, before)
}

func TestReserveIsGivenBack(t *testing.T) {
	dir := Image(t, "128")
	free := func() uint64 {
		var fs unix.Statfs_t
		must(t, unix.Statfs(dir, &fs))
		return fs.Bavail
	}
	before := free()
	killed, err := NewReceiver(dir, Limits{OwnFileSystem: true})
	must(t, err)
	defer killed.Close()
	r, err := NewReceiver(dir, Limits{OwnFileSystem: true})
	must(t, err)
	during := free()
	if must(t, r.Close()); during <= before || free() != before {
		t.Errorf("free blocks: %d, then %d, then %d", before, during, free())
	}
}

// grown is a full replica with one file of 64 MiB.
func grown(t *testing.T) *replica {
	p := newReplica(t, true, "true")
	p.limits.Bytes = 0
	p.connect(t)
	p.sh(t, "seq 99999999 | head -c 64M >large")
	p.round(t, true)
	p.commit(t)
	p.fillUp(t)
	return p
}

func TestRenumberingNeedsNoSecondCopy(t *testing.T) {
	for _, end := range []string{"commit", "rollback"} {
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			p := grown(t)
			p.sh(t, "rm large; sync -f .; seq 5 9999999 | head -c 30M >a; yes | head -c 33M >b; ln a c")
			must(t, unix.Setxattr(p.src+"/a", "security.capability", append([]byte{0, 0, 0, 2, 1}, make([]byte, 15)...), 0))
			if p.round(t, false); end == "commit" {
				p.commit(t)
				return
			}
			must(t, p.r.Commit(p.log))
			must(t, p.r.EndRound(t.Context(), p.r.Sum().Batches))
			p.rollsBackTo(t, describe(t, p.src))
		})
	}
}

func TestFullImageLogsOnlyWhatItNeeds(t *testing.T) {
	p := grown(t)
	before := describe(t, p.dst)
	p.sh(t, "rm large; sync -f .; yes | head -c 10M >new")
	p.round(t, false)
	log, err := os.Stat(p.log)
	if must(t, err); log.Size() > 20<<20 {
		t.Errorf("%d bytes were logged", log.Size())
	}
	p.rollsBackTo(t, before)
}

func TestFileBecomesALongerHoleOnBtrfs(t *testing.T) {
	needRoot(t)
	dir := t.TempDir()
	must(t, exec.Command("sh", "-ec", "cd $0; truncate -s 320M img; mkfs.btrfs -q img; mkdir mnt; mount -o loop img mnt", dir).Run())
	defer func() { must(t, unix.Unmount(dir+"/mnt", unix.MNT_DETACH)) }()
	p := newPair(t, dir+"/mnt")
	defer p.close()
	p.sh(t, "yes | head -c 70001 >f")
	p.round(t, false)
	p.sh(t, "truncate -s 0 f; truncate -s 116607 f")
	p.round(t, true)
	sameTrees(t, p)
	p.sh(t, "sync -f .; stat -c %b ../dst/f | grep -x 0")
}

func TestRollbackFreesBeforeItFills(t *testing.T) {
	p := grown(t)
	p.sh(t, "truncate -s 30M sparse")
	p.round(t, true)
	p.commit(t)
	before := describe(t, p.dst)
	p.sh(t, "fallocate -p -l 31M large; sync -f .")
	p.round(t, true)
	p.sh(t, "yes | head -c 30M 1<>sparse")
	p.round(t, true)
	p.rollsBackTo(t, before)
}

package rootsync

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// meta is what the index remembers of an entry: everything that a change can move. No xattr hash: setting an xattr moves ctime.
type meta struct {
	dev, ino, rdev uint64
	size, ctimeNs  int64
	mtime          unix.Timespec
	nlink          uint64
	mode, uid, gid uint32
}

// inode names a file on this host.
type inode struct{ dev, ino uint64 }

func metaOf(st *unix.Stat_t) meta {
	return meta{
		dev: st.Dev, ino: st.Ino, rdev: st.Rdev, size: st.Size, nlink: st.Nlink,
		mtime: st.Mtim, ctimeNs: st.Ctim.Nano(), mode: st.Mode, uid: st.Uid, gid: st.Gid,
	}
}

func metaAt(fd int) (meta, error) {
	var st unix.Stat_t
	err := unix.Fstat(fd, &st)
	return metaOf(&st), err
}

func (m meta) kind() uint32  { return m.mode & unix.S_IFMT }
func (m meta) dir() bool     { return m.kind() == unix.S_IFDIR }
func (m meta) regular() bool { return m.kind() == unix.S_IFREG }
func (m meta) inode() inode  { return inode{m.dev, m.ino} }

// entry describes the metadata for the receiver, but for attributes.
func (m meta) entry() *vzpb.TreeEntry {
	e := &vzpb.TreeEntry{Mode: m.mode, Uid: m.uid, Gid: m.gid, MtimeNs: m.mtime.Nano()}
	if unix.NsecToTimespec(e.MtimeNs) != m.mtime {
		e.MtimeS, e.MtimeNs = m.mtime.Sec, m.mtime.Nsec
	}
	return e
}

func mtimeOf(e *vzpb.TreeEntry) time.Time { return time.Unix(e.MtimeS, e.MtimeNs) }

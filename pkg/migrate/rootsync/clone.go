package rootsync

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maxClones bounds the descriptors of one capture.
const maxClones = 512

// clone is a large file as it was under the freeze.
type clone struct {
	fd     int
	stat   unix.Stat_t
	xattrs []*vzpb.TreeXattr
}

// Capture is a final round that calls done as soon as the tree may change again. If the directory scratch can share blocks with the tree, large
// files are cloned before that and compared afterwards.
func (s *Sender) Capture(ctx context.Context, lanes []Lane, scratch string, done func()) (Sent, error) {
	r := &sending{s: s, final: true, lanes: lanes, shortcuts: fstree.Shortcuts{}, scratch: scratch, captured: done}
	defer func() {
		for _, c := range r.clones {
			unix.Close(c.fd)
		}
	}()
	return s.send(ctx, r)
}

// postpone leaves a large file for [sending.sendClones], if it can be cloned.
func (w *worker) postpone(it *item, f fstree.File, st unix.Stat_t) {
	r := w.r
	if r.scratch == "" || len(it.parts) < 2 || len(r.clones) == maxClones {
		return
	}
	fd, err := unix.Open(r.scratch, unix.O_RDWR|unix.O_TMPFILE|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return
	}
	c := &clone{fd: fd, stat: st}
	if err = cloneFile(fd, f.FD); err == nil {
		c.xattrs, err = w.xattrs(f)
	}
	if err != nil {
		if unix.Close(fd); err == unix.EXDEV || err == unix.EOPNOTSUPP {
			r.scratch = ""
		}
		return
	}
	it.clone, it.skip, r.clones = c, true, append(r.clones, c)
}

func (c *clone) open() (fstree.File, unix.Stat_t, bool, error) {
	fd, err := unix.FcntlInt(uintptr(c.fd), unix.F_DUPFD_CLOEXEC, 0)
	return fstree.File{FD: fd}, c.stat, err == nil, err
}

func (r *sending) sendClones(ctx context.Context) error {
	r.items = slices.DeleteFunc(r.items, func(it item) bool { return it.clone == nil })
	for i := range r.items {
		r.items[i].skip = false
	}
	return r.inOrder(ctx, &packer{s: r.s, lane: r.lanes[0], serial: true})
}

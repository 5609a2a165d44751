package rootsync

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// This file decides whether an entry is unchanged, for rounds and for the cache of hashes. docs/design/rootfs.md has the reasons.
//
// Linux moves ctime when a write begins, and when a mapped page becomes writable. So equal metadata prove equal content only if, when the file
// was read, the clock had left its ctime behind (else it is racy), and no write was under way and no page writable (else it is exposed).

// racyWindow covers the coarsest time stamps.
const racyWindow = time.Second

// evidence is what is known at the start of a look.
type evidence struct {
	Dirty
	at    time.Time      // before the tracker was asked
	named map[inode]bool // may have changed, whatever their times say
	held  map[inode]bool // may be open for writing
}

// gather asks the tracker and the clock.
func (s *Sender) gather(ctx context.Context, rootDev uint64) (e *evidence, err error) {
	e = &evidence{Dirty: Dirty{Lost: true}, at: time.Now(), named: map[inode]bool{}}
	if s.tracker != nil {
		if e.Dirty, err = s.tracker.Changed(ctx); err != nil {
			return nil, err
		}
	}
	changed, open := e.inodes(rootDev)
	for _, i := range changed {
		e.named[i] = true
	}
	e.held = maps.Clone(e.named)
	for _, i := range open {
		e.held[i] = true
	}
	if last := s.evidence; last != nil {
		s.clockSetBack(last.at, e.at.Sub(last.at)-e.at.Round(0).Sub(last.at.Round(0)))
	}
	s.evidence = e
	return e, nil
}

// clockSetBack doubts the time stamps that may be given a second time after a step since a time.
func (s *Sender) clockSetBack(since time.Time, step time.Duration) {
	if step > racyWindow/2 {
		from := since.Add(-step - racyWindow).UnixNano()
		s.index.walk(func(n *node) { n.racy = n.racy || n.meta.ctimeNs >= from })
	}
}

// resolveNames adds the files that the tracker has given by a name to those that it has given by inode.
func (s *Sender) resolveNames() {
	for _, p := range s.evidence.Names {
		if fd, err := fstree.OpenBeneath(s.root, "./"+p, unix.O_PATH); err == nil {
			if m, err := metaAt(fd); err == nil {
				s.evidence.named[m.inode()] = true
			}
			unix.Close(fd)
		}
	}
}

func (e *evidence) young(m meta) bool { return m.ctimeNs >= e.at.Add(-racyWindow).UnixNano() }

func (e *evidence) writable(m meta) bool { return e.Lost || e.held[m.inode()] }

// proven tells whether an entry is what was last read, given that its metadata are.
func (s *Sender) proven(n *node) bool {
	return !n.racy && !n.exposed && !s.evidence.named[n.meta.inode()]
}

// observe notes the metadata of an entry that is about to be read.
func (s *Sender) observe(n *node, m meta) {
	n.meta, n.racy, n.exposed = m, s.evidence.young(m), m.regular() && s.evidence.writable(m)
}

// seal comes before a file is read, and makes every later change move its ctime: writing a page back write-protects it in all mappings. It is
// not worth its time under the freeze, or for a file that will be compared again.
func (r *sending) seal(n *node, fd int) {
	if !n.exposed || n.racy || r.final || r.s.evidence.named[n.meta.inode()] {
		return
	}
	_, _ = unix.Seek(fd, 0, unix.SEEK_DATA) // waits for a buffered write on ext4 and btrfs; on XFS the read does
	n.exposed = unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) != nil
}

// review ends the doubt about files that nobody has written or could write since they were read. read are the entries of this look.
func (s *Sender) review(read []*node) {
	e := s.evidence
	s.doubted = slices.DeleteFunc(s.doubted, func(n *node) bool {
		if n.dropped || n.round == s.round || !s.complete || e.writable(n.meta) || e.named[n.meta.inode()] {
			return true // only reading it again helps
		}
		n.racy, n.exposed = n.racy && e.young(n.meta), false
		return !n.racy
	})
	for _, n := range read {
		if n.meta.regular() {
			s.doubted = append(s.doubted, n)
		}
	}
}

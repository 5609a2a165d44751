package copies

import (
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// owed is what a container has reserved of the node's disk, and does not use yet.
type owed struct {
	of     uint64 // the whole reservation
	bytes  uint64
	inodes uint64 // of its --diskinodes
	loose  uint64 // the part of bytes for which it needs inodes of the disk, and has named no number
}

// ledger remembers that, so that many creations do not each look at all containers.
type ledger struct {
	mu sync.Mutex
	// quick has for each volume without a quota what the last walk has found, or nothing. So it can owe too much. exact has walked them.
	quick, exact account
	walked       map[string]storage.Usage // by path; it is replaced, not changed
	walk         chan struct{}            // closed at the end of the one that is under way; nil: none is
}

// account is the result of a look at all containers.
type account struct {
	owed    map[string]owed // by CTID
	guessed bool            // some volume was not measured for it
	free    uint64          // on the disk then
	at      time.Time       // when it ended
	took    time.Duration
}

// rested tells whether so many times what it took have passed.
func (a account) rested(times time.Duration) bool { return time.Since(a.at) >= times*a.took }

func (s *Store) statDisk() (st unix.Statfs_t, _ error) {
	if err := unix.Statfs(s.PrivateDir(), &st); err != nil {
		return st, &os.PathError{Op: "statfs", Path: s.PrivateDir(), Err: err}
	}
	return st, nil
}

// survey looks at the live copies, and at those that are being made. measure is asked about the volumes whose use the kernel does not count.
func (s *Store) survey(measure func(dir string) storage.Usage) account {
	a, begin := account{owed: map[string]owed{}}, time.Now()
	before, _ := s.statDisk() // a disk that cannot be read cannot be written either
	add := func(ctid string, volumes []storage.Volume) {
		var o owed
		for _, v := range volumes {
			if v.Shared() {
				continue
			}
			used, counted := v.Allocated()
			if !counted && v.Layout != cluster.LayoutImage && v.Bytes > 0 {
				used, a.guessed = measure(v.Path), true
			}
			bytes := v.Bytes - min(v.Bytes, used.Bytes)
			if o.of, o.bytes = o.of+v.Bytes, o.bytes+bytes; v.Layout != cluster.LayoutImage {
				o.loose, o.inodes = o.loose+bytes, o.inodes+v.Disk.Inodes-min(v.Disk.Inodes, used.Inodes)
			}
		}
		a.owed[ctid] = o
	}
	stages, _ := filepath.Glob(filepath.Join(s.StagingBase(), "*")) // first, since they become live ones
	for _, stage := range stages {
		if rec, err := ReadRecord(StageRecord(stage)); err == nil {
			add(rec.CTID, s.Staged(rec.Spec, stage))
		}
	}
	roots, _ := os.ReadDir(s.PrivateDir())
	for _, root := range roots {
		if rec, ok, _ := s.Held(root.Name()); ok {
			rec.Spec.CTID = rec.CTID
			add(rec.CTID, s.Volumes(rec.Spec))
		}
	}
	after, _ := s.statDisk()
	a.free, a.at, a.took = max(before.Bfree, after.Bfree)*uint64(after.Bsize), time.Now(), time.Since(begin)
	return a
}

// glance renews the quick account. It is called with the ledger's mu held.
func (s *Store) glance() {
	l := &s.ledger
	l.quick = s.survey(func(dir string) storage.Usage { return l.walked[dir] })
}

// walk renews the exact account in the background, unless that is under way. It is called with the ledger's mu held.
func (s *Store) walk() <-chan struct{} {
	l := &s.ledger
	if l.walk != nil {
		return l.walk
	}
	done, last := make(chan struct{}), l.walked
	l.walk = done
	go func() {
		defer close(done)
		walked := map[string]storage.Usage{}
		exact := s.survey(func(dir string) storage.Usage {
			walked[dir] = last[dir]
			if u, err := fstree.MeasureDir(s.Walking, dir); err == nil {
				walked[dir] = storage.Usage{Bytes: u.Bytes, Inodes: u.Inodes}
			}
			return walked[dir]
		})
		l.mu.Lock()
		defer l.mu.Unlock()
		l.exact, l.walked, l.walk = exact, walked, nil
	}()
	return done
}

package rest

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/share"
)

// How long an archive that has arrived may keep the others waiting.
const (
	turnTime       = 15 * time.Minute
	turnTimePerMiB = 4 * time.Second
)

// converter takes the archives that a master has to read itself. Many may be arriving, and one at a time is read.
type converter struct {
	dir   string // see [Config.UploadDir]. It may be a mount point or a symbolic link
	turn  chan struct{}
	queue share.Places // of those that have arrived, with the one whose turn it is

	mu    sync.Mutex
	users int // of dir
}

func newConverter(dir string) *converter {
	return &converter{dir: dir, turn: make(chan struct{}, 1), queue: share.Places{What: "conversions of archives", Total: maxConversions, Each: maxUserConversions}}
}

// clear removes what an earlier master has left.
func (v *converter) clear() error {
	left, err := os.ReadDir(v.dir)
	if v.dir == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range left {
		if e.Name() != "lost+found" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(v.dir, e.Name())))
		}
	}
	_ = unix.Rmdir(v.dir)
	return err
}

// use returns the directory for temporary files.
func (v *converter) use() (dir string, done func(), err error) {
	if v.dir == "" {
		return cmp.Or(os.Getenv("TMPDIR"), "/var/tmp"), func() {}, nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.users++
	return v.dir, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.users--; v.users == 0 {
			_ = unix.Rmdir(v.dir) // unless the admin has put something there
		}
	}, os.MkdirAll(v.dir, 0o700)
}

// arrival is an archive that waits for its turn at its end, so that a slow client holds up nobody.
type arrival struct {
	io.Reader
	ctx     context.Context
	cancel  context.CancelCauseFunc
	to      *converter
	user    string
	role    cluster.Role
	bytes   int64
	release func()      // its place in the queue; nil: it has none
	timer   *time.Timer // nil: it has not had its turn
}

func (a *arrival) Read(p []byte) (int, error) {
	n, err := a.Reader.Read(p)
	if a.bytes += int64(n); err != io.EOF || a.timer != nil {
		return n, err
	}
	if a.ctx.Err() != nil {
		return n, a.ctx.Err()
	}
	release, err := a.to.queue.Take(a.user, a.role)
	for ; err != nil; release, err = a.to.queue.Take(a.user, a.role) { // it was admitted, and has been sent
		if err := wait.Sleep(a.ctx, 100*time.Millisecond); err != nil {
			return n, err
		}
	}
	a.release = release
	select {
	case a.to.turn <- struct{}{}:
	case <-a.ctx.Done():
		return n, a.ctx.Err()
	}
	limit := turnTime + time.Duration(a.bytes>>20)*turnTimePerMiB
	a.timer = time.AfterFunc(limit, func() {
		a.cancel(problem(http.StatusRequestEntityTooLarge, "TOO_LARGE", "the archive was not read within the %v that its size allows; use the command line", limit))
	})
	return n, io.EOF
}

func (a *arrival) leave() {
	if a.cancel(nil); a.timer != nil {
		a.timer.Stop()
		<-a.to.turn
	}
	if a.release != nil {
		a.release()
	}
}

// withRoot copies an archive to this master's disk, and calls use with the root file system in it. It gives up before the disk is full,
// since the masters' log may be on it.
func (c *call) withRoot(archive io.Reader, o rootfs.Options, use func(*rootfs.Root) (any, error)) (answer any, err error) {
	v := c.server.converter
	who, err := c.caller()
	if err != nil {
		return nil, err
	}
	role := cluster.Role(who.Role)
	release, err := v.queue.Take(c.peer.Name, role) // so that it is not sent in vain
	if err != nil {
		return nil, err
	}
	release()
	dir, done, err := v.use()
	defer done()
	if err != nil {
		return nil, err
	}
	ctx, cancel := keepFree(c.ctx, dir, max(c.req.ContentLength, 0))
	in := &arrival{Reader: archive, ctx: ctx, cancel: cancel, to: v, user: c.peer.Name, role: role}
	defer in.leave()
	o.TempDir, o.NoPrograms = dir, true
	root, err := o.Open(ctx, "-", in)
	if err != nil {
		err = invalid("file: %v", asOptions.Replace(err.Error()))
	} else {
		defer root.Close()
		answer, err = use(root)
	}
	if ended, ok := errors.AsType[*Problem](context.Cause(ctx)); ok && err != nil {
		p := *ended
		if problemOf(err).Status != http.StatusBadRequest { // it says what has become of the import
			p.Detail += ": " + problemOf(err).Detail
		}
		return nil, &p
	}
	return answer, err
}

// keepFree returns a context that ends when less than [diskReserve] is free in dir, or would be after coming bytes.
func keepFree(ctx context.Context, dir string, coming int64) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	check := func(need int64) {
		var st unix.Statfs_t
		if err := unix.Statfs(dir, &st); err != nil || int64(st.Bavail)*st.Bsize-diskReserve < need {
			cancel(problem(http.StatusRequestEntityTooLarge, "TOO_LARGE",
				"this master has no room to convert the archive, and keeps %d MiB free; use another master, or the command line", diskReserve>>20))
		}
	}
	check(coming)
	go func() {
		for wait.Sleep(ctx, 50*time.Millisecond) == nil {
			check(0)
		}
	}()
	return ctx, cancel
}

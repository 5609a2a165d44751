package rest

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func mounted(t *testing.T, dir string, bytes int64) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size="+strconv.FormatInt(bytes, 10)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
}

func TestUploadsOnTheirOwnDisk(t *testing.T) {
	disk, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	mounted(t, disk, 1<<20)
	for _, dir := range []string{link, disk} {
		if err := errors.Join(os.RemoveAll(link), os.Symlink(disk, link), os.MkdirAll(disk+"/lost+found", 0o700), os.Mkdir(disk+"/left by a crash", 0o700)); err != nil {
			t.Fatal(err)
		}
		s, err := New(Config{UploadDir: dir})
		if err != nil {
			t.Fatal(err)
		}
		_, done, err := s.converter.use()
		done()
		if left, _ := os.ReadDir(dir); err != nil || len(left) != 1 {
			t.Errorf("%s has %v: %v", dir, left, err)
		}
	}
}

func TestLimitsOfUploads(t *testing.T) {
	// held tells what has become of an archive whose turn has lasted so long.
	held := func(t *testing.T, bytes int, d time.Duration) (err error) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			a := &arrival{Reader: strings.NewReader(strings.Repeat("x", bytes)), ctx: ctx, cancel: cancel, to: newConverter("")}
			defer a.leave()
			_, _ = io.Copy(io.Discard, a)
			time.Sleep(d - 1)
			synctest.Wait()
			err = context.Cause(ctx)
		})
		return err
	}
	limittest.Try(t, "time for an upload that a master converts", func(t *testing.T, n int64) error { return held(t, 1, time.Duration(n)) })
	limittest.Try(t, "further time for each MiB of it", func(t *testing.T, n int64) error { return held(t, 1<<20, turnTime+time.Duration(n)) })

	// admitted counts the archives that have a place in the queue, of ten that so many users have sent. The others wait for one.
	admitted := func(role cluster.Role, users int) (n int) {
		synctest.Test(t, func(t *testing.T) {
			v := newConverter("")
			var all []*arrival
			for i := range 10 {
				ctx, cancel := context.WithCancelCause(t.Context())
				a := &arrival{Reader: strings.NewReader("x"), ctx: ctx, cancel: cancel, to: v, user: strconv.Itoa(i % users), role: role}
				go func() { _, _ = io.Copy(io.Discard, a); <-ctx.Done(); a.leave() }()
				all = append(all, a)
			}
			synctest.Wait()
			for _, a := range all {
				if a.ctx.Err() != nil {
					t.Error("one that was sent whole is refused:", context.Cause(a.ctx))
				} else if a.release != nil {
					n++
				}
			}
		})
		return n
	}
	limittest.Measured(t, "uploads that are queued for their conversion or have it", admitted(cluster.RoleAdmin, 10))
	limittest.Measured(t, "such uploads of users other than admins", admitted(cluster.RoleOperator, 10))
	limittest.Measured(t, "such uploads of one user", admitted(cluster.RoleAdmin, 1))

	dir := t.TempDir()
	mounted(t, dir, limittest.Value(t, "room that a master leaves on the disk of its uploads")+1<<20)
	for coming, fits := range map[int64]bool{1 << 20: true, 1<<20 + 1: false} {
		ctx, cancel := keepFree(t.Context(), dir, coming)
		if fits != (ctx.Err() == nil) {
			t.Errorf("%d bytes: %v", coming, context.Cause(ctx))
		}
		cancel(nil)
	}
}

package rootcopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
)

// lab is a source and a target directory with a link between them that can be cut.
type lab struct {
	src, dst string
	dial     Dial
	taker    *Server
	cutAt    atomic.Uint64 // the link is cut when so many bytes have been applied; 0: never
	cutAfter atomic.Int64  // the link is cut when so many more bytes have gone over it; 0: never
}

func newLab(t testing.TB, limits rootsync.Limits) *lab {
	t.Helper()
	base := t.TempDir()
	l := &lab{src: filepath.Join(base, "src"), dst: filepath.Join(base, "dst")}
	for _, d := range []string{l.src, l.dst} {
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	taker := &Server{Root: l.dst, Limits: limits}
	l.taker = taker
	srv := rpc.NewServer(identitytest.Node("n2").Server(identity.Node), ServerOptions()...)
	vzpb.RegisterNodeServer(srv, taker)
	go func() { _ = srv.Serve(lis) }()
	t.Cleanup(func() {
		srv.Stop()
		if err := taker.Close(); err != nil {
			t.Error(err)
		}
	})
	l.dial = func(opts ...grpc.DialOption) (*grpc.ClientConn, error) {
		return rpc.Dial(lis.Addr().String(), identitytest.Node("n1").Client(identity.AnyNode), append(opts, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			return &cutConn{c, l}, err
		}))...)
	}
	return l
}

type cutConn struct {
	net.Conn
	l *lab
}

func (c *cutConn) Write(p []byte) (int, error) {
	if at := c.l.cutAt.Load(); at > 0 && c.l.applied() >= at {
		c.Close()
		return 0, errors.New("cut")
	}
	if left := c.l.cutAfter.Load(); left != 0 && c.l.cutAfter.Add(-int64(len(p))) <= 0 {
		c.l.cutAfter.Store(-1)
		c.Close()
		return 0, errors.New("cut")
	}
	return c.Conn.Write(p)
}

func (l *lab) applied() uint64 {
	if l.taker.taker == nil {
		return 0
	}
	l.taker.taker.mu.Lock()
	defer l.taker.taker.mu.Unlock()
	if l.taker.taker.trees == nil {
		return 0
	}
	return l.taker.taker.trees.Sum().Bytes
}

func (l *lab) equal(t testing.TB) {
	t.Helper()
	if err := treetest.Compare(l.src, l.dst, treetest.Options{}); err != nil {
		t.Fatal(err)
	}
}

func write(t testing.TB, dir, name string, size int) {
	t.Helper()
	p := make([]byte, size)
	r := rand.NewChaCha8([32]byte{byte(size), byte(len(name)), name[len(name)-1]})
	_, _ = r.Read(p)
	if err := os.WriteFile(filepath.Join(dir, name), p, 0o644); err != nil {
		t.Fatal(err)
	}
}

// A cut costs what was on its way, and not what had arrived.
func TestCutLinkResumes(t *testing.T) {
	l := newLab(t, rootsync.Limits{})
	for i := range 40 {
		write(t, l.src, fmt.Sprint("small", i), 100_000)
	}
	write(t, l.src, "large", 60<<20) // more than both streams have room for
	c, err := Open(t.Context(), Config{Root: l.src, Dial: l.dial})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	l.cutAt.Store(8 << 20)
	sent, err := c.Round(t.Context(), false)
	if !errors.Is(err, ErrBroken) {
		t.Fatalf("sent %+v over a link that was cut: %v", sent, err)
	}
	l.cutAt.Store(0)
	if err := c.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	had := l.applied()
	if sent, err = c.Round(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	t.Logf("64 MiB, cut when %d bytes were there: then %d more", had, sent.Wire)
	if had < 8<<20 || sent.Wire+had > 66<<20 {
		t.Errorf("%d bytes were there, and %d were sent again", had, sent.Wire)
	}
	if _, err := c.Round(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	if err := c.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	l.equal(t)
}

// What the target refuses is said in its own words.
func TestLimitIsNamed(t *testing.T) {
	l := newLab(t, rootsync.Limits{Bytes: 1 << 20})
	write(t, l.src, "large", 4<<20)
	_, err := Copy(t.Context(), Config{Root: l.src, Dial: l.dial})
	var refused *RefusedError
	if !errors.As(err, &refused) {
		t.Fatalf("error %v", err)
	}
}

// A full disk, or one without inodes, ends the round with the reason. With room again, what had arrived is not sent twice.
func TestFullDisk(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: mounts")
	}
	for name, c := range map[string]struct {
		full, room string
		files      int
		size       int
	}{
		"bytes":  {"size=8m", "size=64m", 160, 100_000},
		"inodes": {"size=64m,nr_inodes=100", "size=64m,nr_inodes=1000", 300, 10_000},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, rootsync.Limits{})
			if err := unix.Mount("none", l.dst, "tmpfs", 0, c.full); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = unix.Unmount(l.dst, unix.MNT_DETACH) })
			for i := range c.files {
				write(t, l.src, fmt.Sprint("f", i), c.size)
			}
			client, err := Open(t.Context(), Config{Root: l.src, Dial: l.dial})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			if _, err := client.Round(t.Context(), false); err == nil || !strings.Contains(err.Error(), "no space left") {
				t.Fatalf("error %v", err)
			}
			if err := unix.Mount("none", l.dst, "tmpfs", unix.MS_REMOUNT, c.room); err != nil {
				t.Fatal(err)
			}
			if err := client.Connect(t.Context()); err != nil {
				t.Fatal(err)
			}
			had := l.applied()
			sent, err := client.Round(t.Context(), true)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%d files of %d bytes: full with %d bytes, then %d more", c.files, c.size, had, sent.Wire)
			if all := uint64(c.files * (c.size + 200)); had+sent.Wire > all+1<<20 {
				t.Errorf("%d bytes were there, %d were sent again, of %d", had, sent.Wire, all)
			}
			l.equal(t)
		})
	}
}

// What a limit holds back is compressed, and arrives earlier.
func TestLimitedCopyIsCompressed(t *testing.T) {
	l := newLab(t, rootsync.Limits{})
	for i := range 20 {
		if err := os.WriteFile(filepath.Join(l.src, fmt.Sprint(i)), bytes.Repeat([]byte(fmt.Sprintln("line", i)), 60_000), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	sent, err := Copy(t.Context(), Config{Root: l.src, Dial: l.dial, BWLimit: 4 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d bytes, %d over the wire", sent.Bytes, sent.Wire)
	if sent.Wire > sent.Bytes/2 {
		t.Error("sent as it is")
	}
	l.equal(t)
}

// More streams are added once, are there again after a cut, and a transfer that gets none goes on.
func TestWiden(t *testing.T) {
	l := newLab(t, rootsync.Limits{})
	var refusal error
	c, err := Open(t.Context(), Config{Root: l.src, Streams: 2, Dial: func(opts ...grpc.DialOption) (*grpc.ClientConn, error) {
		if refusal != nil {
			return nil, refusal
		}
		return l.dial(opts...)
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, step := range []struct {
		name    string
		do      func(context.Context) error
		refusal error
		streams int
	}{
		{"refused", c.Widen, errors.New("no more"), 2},
		{"widened", c.Widen, nil, 4},
		{"again", c.Widen, nil, 4},
		{"connected anew", c.Connect, nil, 4},
	} {
		refusal = step.refusal
		if err := step.do(t.Context()); !errors.Is(err, refusal) {
			t.Fatalf("%s: %v", step.name, err)
		}
		if lanes := len(c.BeginMemory().Lanes); lanes != step.streams || c.Streams() != lanes {
			t.Errorf("%s: %d lanes of %d streams, want %d", step.name, lanes, c.Streams(), step.streams)
		}
		write(t, l.src, step.name, 12<<20)
		if _, err := c.Round(t.Context(), false); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		l.equal(t)
	}
}

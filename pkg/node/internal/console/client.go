package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Client hands consoles to the keeper, and reads their logs.
type Client struct {
	cfg      hostconfig.Config
	keeperMu sync.Mutex // one keeper is started at a time
}

// NewClient starts no keeper yet.
func NewClient(cfg hostconfig.Config) *Client { return &Client{cfg: cfg} }

// LogFile has what a container has written. Its directory goes with the container.
func (k *Client) LogFile(ctid string) string { return consoleLogIn(k.cfg.LogDir(), ctid) }

// Note adds a line of the agent's to a log.
func (k *Client) Note(ctid, text string) {
	_ = appendLog(k.LogFile(ctid), []byte("vznode: "+text+"\n"))
}

// Tail returns the last max bytes of a log.
func (k *Client) Tail(ctid string, max int64) ([]byte, error) {
	if max <= 0 {
		return nil, nil
	}
	part, err := k.Read(ctid, "", max)
	if err != nil {
		return nil, fmt.Errorf("console of %s: %w", ctid, err)
	}
	return part.Data, nil
}

// AttachFIFO gives the keeper the container's console to read, and starts a keeper if there is none. After it nothing that init writes
// can be lost.
func (k *Client) AttachFIFO(ctx context.Context, ctid, fifo string) error {
	f, err := os.OpenFile(fifo, os.O_RDWR|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return fmt.Errorf("open console: %w", err)
	}
	defer f.Close()
	if fi, err := f.Stat(); err != nil || fi.Mode().Type() != fs.ModeNamedPipe {
		return errors.Join(fmt.Errorf("the console of %s is no FIFO", ctid), err)
	}
	return k.handToKeeper(ctx, ctid, f)
}

// handToKeeper has the keeper hold a descriptor under a name, and log what it reads from it.
func (k *Client) handToKeeper(ctx context.Context, name string, f *os.File) error {
	// A keeper that has nothing to keep goes away, maybe just when it is asked.
	for try := 0; ; try++ {
		c, err := k.dialKeeper(ctx)
		if err == nil {
			err = converse(c, opAttach, name, f)
			c.Close()
		}
		if err == nil {
			return nil
		}
		if try == 20 || ctx.Err() != nil {
			return fmt.Errorf("attach console: %w", err)
		}
		sys.Sleep(ctx, 10*time.Millisecond)
	}
}

// Detach lets the keeper read what is left and forget the console.
func (k *Client) Detach(ctid string) error {
	c, err := net.Dial("unixpacket", k.cfg.ConsoleSocket())
	if err != nil {
		return nil // no keeper keeps it
	}
	defer c.Close()
	for _, name := range []string{ctid, ctid + heldSlave, ctid + heldLock} {
		if err := converse(c.(*net.UnixConn), opDetach, name, nil); err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, unix.ECONNRESET) &&
			!errors.Is(err, unix.EPIPE) {
			return fmt.Errorf("detach console: %w", err)
		}
	}
	return nil
}

// converse sends one request and awaits its answer.
func converse(c *net.UnixConn, op, ctid string, f *os.File) error {
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}
	var rights []byte
	if f != nil {
		rights = unix.UnixRights(int(f.Fd()))
	}
	if _, _, err := c.WriteMsgUnix([]byte(op+" "+ctid), rights, nil); err != nil {
		return err
	}
	buf := make([]byte, 256)
	n, err := c.Read(buf)
	if err != nil {
		return err
	}
	if s := string(buf[:n]); s != "ok" {
		return fmt.Errorf("the console keeper says: %s", s)
	}
	return nil
}

// dialKeeper connects to the keeper and starts one if nobody answers.
func (k *Client) dialKeeper(ctx context.Context) (*net.UnixConn, error) {
	k.keeperMu.Lock()
	defer k.keeperMu.Unlock()
	sock := k.cfg.ConsoleSocket()
	c, err := net.Dial("unixpacket", sock)
	if err == nil {
		return c.(*net.UnixConn), nil
	}
	// It must outlive us, so it gets a session of its own, and nothing of ours but an empty environment.
	cmd := exec.Command(k.cfg.ConsoleKeeper[0], k.cfg.ConsoleKeeper[1:]...)
	cmd.Dir, cmd.Env = "/", []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the console keeper: %w", err)
	}
	gone := make(chan error, 1)
	go func() { gone <- cmd.Wait() }()
	deadline := time.Now().Add(10 * time.Second)
	for {
		if c, err = net.Dial("unixpacket", sock); err == nil {
			return c.(*net.UnixConn), nil
		}
		select {
		case werr := <-gone:
			// Another runtime's keeper may have been faster.
			if c, err = net.Dial("unixpacket", sock); err == nil {
				return c.(*net.UnixConn), nil
			}
			return nil, fmt.Errorf("the console keeper ended at once: %w", errors.Join(werr, err))
		default:
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if time.Now().After(deadline) {
			return nil, fmt.Errorf("the console keeper does not answer: %w", err)
		}
		sys.Sleep(ctx, 5*time.Millisecond)
	}
}

// The console of a systemd guest is a pseudo terminal of its own devpts. The keeper reads the master. It also holds two descriptors
// that it cannot read, under names of their own, which a keeper of any release accepts:
const (
	heldSlave = ".slave" // without an open slave, reading the master fails
	heldLock  = ".lock"  // a locked file: while it is locked, the keeper that has the master lives
)

// AttachTerminal gives the keeper the master of a container's console, unless it has it. With a nil master it makes a new console.
// dev is the container's device directory.
func (k *Client) AttachTerminal(ctx context.Context, c cluster.Container, dev string, pid int, master *os.File) error {
	lock, err := os.OpenFile(filepath.Join(dev, "console.lock"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	if unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return nil
	}
	if master == nil {
		if master, err = guest.NewConsole(pid, dev+"/dev", int(c.IDBase)); err != nil {
			return fmt.Errorf("create the console: %w", err)
		}
		defer master.Close()
	}
	slave, err := guest.OpenSlave(master)
	if err != nil {
		return err
	}
	defer slave.Close()
	if err := k.handToKeeper(ctx, c.CTID+heldSlave, slave); err != nil {
		return err
	}
	if err := k.handToKeeper(ctx, c.CTID, master); err != nil {
		return err
	}
	return k.handToKeeper(ctx, c.CTID+heldLock, lock)
}

// WhileKept starts a keeper if there is none, calls attach, and returns when that keeper is gone.
func (k *Client) WhileKept(ctx context.Context, attach func()) error {
	c, err := k.dialKeeper(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	attach()
	_, err = c.Read(make([]byte, 1)) // the keeper says nothing unasked
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, unix.ECONNRESET) {
		return nil
	}
	return err
}

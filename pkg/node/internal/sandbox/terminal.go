package sandbox

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/node/internal/devdir"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// terminal is the console: a FIFO, or for systemd and for a getty a pseudo terminal.
type terminal struct{ base }

// wanted goes by /dev/console for a container that has been started: it is a link to the terminal.
func (r terminal) wanted(b *Box) bool {
	link, _ := os.Readlink(filepath.Join(b.DeviceDir(), devdir.Console))
	return b.systemd || b.needs.Terminal && r.agentsAreCurrent() || strings.HasPrefix(link, "pts/")
}

func (r terminal) setUp(ctx context.Context, b *Box) error {
	if r.wanted(b) {
		return nil
	}
	return r.consoles.AttachFIFO(ctx, b.CTID, filepath.Join(b.DeviceDir(), devdir.Console))
}

// attach also replaces a terminal that a dead keeper held, which is hung up.
func (r terminal) attach(ctx context.Context, b *Box) error {
	if !r.wanted(b) {
		return nil
	}
	return r.consoles.AttachTerminal(ctx, b.Container, b.DeviceDir(), b.Init, b.Master)
}

func (r terminal) tearDown(ctid string) error { return r.consoles.Detach(ctid) }

// keepConsoles sees to it that all running containers' consoles are kept, also after the keeper was killed: level-triggered, it hangs on
// a connection to the keeper and attaches all anew when that ends.
func (h *Host) keepConsoles(ctx context.Context) error {
	for ctx.Err() == nil {
		if ids := h.watch.watched(); len(ids) > 0 {
			if err := h.consoles.WhileKept(ctx, func() { h.reattachConsoles(ctx, ids) }); err != nil && ctx.Err() == nil {
				h.log.Warn("consoles are not kept", "err", err)
			}
		}
		sys.Sleep(ctx, time.Second)
	}
	return ctx.Err()
}

func (h *Host) reattachConsoles(ctx context.Context, ids []string) {
	for _, ctid := range ids {
		unlock := h.copies.Lock(ctid)
		rec, ok, err := h.copies.Held(ctid)
		var b *Box
		if ok {
			b, err = h.RunningBox(rec.Spec)
		}
		if r := (terminal{base{h}}); ok && err == nil {
			err = errors.Join(r.setUp(ctx, b), r.attach(ctx, b))
		}
		unlock()
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrNotRunning) { // else it ended meanwhile
			h.log.Warn("a console is not kept", "ctid", ctid, "err", err)
		}
	}
}

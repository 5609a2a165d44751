package tcp

import (
	"net/netip"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
)

// Lock is the unit that stops TCP within the container. The ends of a local connection are dumped and restored one after the
// other: a segment in between would be lost, or be answered with a reset. It must run after [Unowned] and the firewall.
type Lock struct{ Needed bool }

// Name implements [carry.Unit].
func (*Lock) Name() string { return "tcp-lock" }

type lockState struct{ unlock func() error }

func lockOf(g *carry.Guest) *lockState {
	l, _ := carry.Keep(g, (*lockState)(nil), func() (*lockState, error) { return new(lockState), nil })
	return l
}

func (l *lockState) lock(g *carry.Guest) (err error) {
	if l.unlock == nil {
		l.unlock, err = firewall.LockTCP(g)
	}
	return err
}

func (l *lockState) release() (err error) {
	if l.unlock != nil {
		err, l.unlock = l.unlock(), nil
	}
	return err
}

func lockSource(g *carry.Guest) error {
	if err := g.Isolate(); err != nil {
		return err
	}
	return lockOf(g).lock(g)
}

// Frozen locks unless all local connections are idle, and so send nothing.
func (u *Lock) Frozen(g *carry.Guest) error {
	all, err := table(g)
	own := map[netip.Addr]bool{}
	for _, e := range all {
		own[e.Local.Addr()] = true
	}
	u.Needed = lockOf(g).unlock != nil || slices.ContainsFunc(all, func(e entry) bool {
		return e.state != listening && own[e.Peer.Addr()] && (e.state != established || e.unacked > 0)
	})
	if err != nil || !u.Needed {
		return err
	}
	return lockSource(g)
}

// Abort implements [carry.Aborter].
func (*Lock) Abort(g *carry.Guest) error { return lockOf(g).release() }

// Restore implements [carry.Restorer].
func (u *Lock) Restore(g *carry.Guest, stage carry.Stage) error {
	switch {
	case stage == carry.Network && u.Needed:
		return lockOf(g).lock(g)
	case stage == carry.Restored:
		return lockOf(g).release()
	}
	return nil
}

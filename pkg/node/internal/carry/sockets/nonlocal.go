package sockets

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/packet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// NonLocal is the unit for sockets that are bound to an IPv4 address which the container does not have, or no longer has.
// CRIU binds before it sets IP_FREEBIND, so the whole namespace allows that during the restore.
type NonLocal struct {
	Needed bool

	setting string // the container's own
}

// Name implements [carry.Unit].
func (*NonLocal) Name() string { return "nonlocal-bind" }

// Save implements [carry.Saver].
func (u *NonLocal) Save(g *carry.Guest) error {
	return g.EachSocket((*carry.Socket).IP, func(_ *carry.Socket, fd int) error {
		name, err := unix.Getsockname(fd)
		if a := packet.AddrPort(name).Addr(); a.Is4() && !a.IsUnspecified() && !a.IsLoopback() {
			recorded := func(prefix string) bool { return strings.HasPrefix(prefix, a.String()+"/") }
			u.Needed = u.Needed || !slices.ContainsFunc(g.Container.Spec.Net.AllAddresses(), recorded)
		}
		return err
	})
}

// Restore implements [carry.Restorer].
func (u *NonLocal) Restore(g *carry.Guest, stage carry.Stage) error {
	const sysctl = "/proc/sys/net/ipv4/ip_nonlocal_bind"
	if !u.Needed || stage != carry.Network && stage != carry.Restored {
		return nil
	}
	return g.Inside(func() (err error) {
		if stage == carry.Restored {
			return os.WriteFile(sysctl, []byte(u.setting), 0)
		}
		if u.setting, err = proc.ReadFile(sysctl); err != nil {
			return err
		}
		return os.WriteFile(sysctl, []byte("1"), 0)
	})
}

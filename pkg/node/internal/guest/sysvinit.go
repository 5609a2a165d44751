package guest

import (
	"context"
	"errors"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// sysvinit is every program named init. Upstart is one too, and has the same telinit.
type sysvinit struct{ program }

func (sysvinit) Examine(root *guestfs.Root, args []string) (Needs, error) {
	tab := readInittab(root, "/etc/inittab.d/*.tab")
	if len(args) == 1 && !tab.initDefault && strings.Contains(root.Peek(args[0]), "Enter runlevel") {
		return Needs{}, errors.New("its /etc/inittab has no initdefault line, so sysvinit would wait at a prompt for a runlevel; " +
			"name one with --init '" + args[0] + " 2'")
	}
	return Needs{Terminal: tab.gettyOnConsole}, nil
}

// Halt asks for runlevel 0, which fails early in a boot. An init that cannot be told so gets a power failure.
func (sysvinit) Halt(ctx context.Context, p Process) bool {
	const cannotRun = 126 // and above, as in a shell
	signalled := false
	p.await(ctx, 200*time.Millisecond, func() bool {
		code, err := p.Run(ctx, "/sbin/telinit", "0")
		if (err != nil || code != 0) && !signalled {
			signalled = p.signal(unix.SIGPWR)
		}
		return err != nil || code == 0 || code >= cannotRun
	})
	return true
}

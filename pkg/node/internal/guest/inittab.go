package guest

import (
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// inittab has the lines of /etc/inittab, in the form that sysvinit and BusyBox share: id:runlevels:action:command.
type inittab []inittabLine

type inittabLine struct {
	action  string
	command []string
}

func parseInittab(text string) (tab inittab) {
	for line := range strings.Lines(text) {
		if f := strings.SplitN(strings.TrimSpace(line), ":", 4); len(f) == 4 && !strings.HasPrefix(f[0], "#") {
			tab = append(tab, inittabLine{f[2], strings.Fields(f[3])})
		}
	}
	return tab
}

func readInittab(root *guestfs.Root, patterns ...string) (tab inittab) {
	for _, name := range append([]string{"/etc/inittab"}, root.Glob(patterns...)...) {
		tab = append(tab, parseInittab(root.Read(name))...)
	}
	return tab
}

func (tab inittab) has(action string) bool {
	return slices.ContainsFunc(tab, func(l inittabLine) bool { return l.action == action })
}

func (tab inittab) gettyOnConsole() bool {
	return slices.ContainsFunc(tab, func(l inittabLine) bool {
		return l.action == "respawn" && len(l.command) > 0 && strings.HasSuffix(l.command[0], "getty") &&
			(slices.Contains(l.command, "console") || slices.Contains(l.command, "/dev/console"))
	})
}

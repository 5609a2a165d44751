package guest

import (
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// inittab is what matters here of /etc/inittab, whose lines have a form that sysvinit and BusyBox share: id:runlevels:action:command.
type inittab struct{ initDefault, gettyOnConsole bool }

func parseInittab(text string) (tab inittab) {
	for line := range strings.Lines(text) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 4); {
		case len(f) < 4 || strings.HasPrefix(f[0], "#"):
		case f[2] == "initdefault":
			tab.initDefault = true
		case f[2] == "respawn" && isConsoleGetty(strings.Fields(f[3])):
			tab.gettyOnConsole = true
		}
	}
	return tab
}

func readInittab(root *guestfs.Root, patterns ...string) (all inittab) {
	for _, name := range append([]string{"/etc/inittab"}, root.Glob(patterns...)...) {
		tab := parseInittab(root.Read(name))
		all = inittab{all.initDefault || tab.initDefault, all.gettyOnConsole || tab.gettyOnConsole}
	}
	return all
}

func isConsoleGetty(command []string) bool {
	return len(command) > 0 && strings.HasSuffix(command[0], "getty") && (slices.Contains(command, "console") || slices.Contains(command, "/dev/console"))
}

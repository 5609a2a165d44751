package guestnet

import (
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/ipcmd"
)

// editCommands has the commands in a file of ifupdown replace a route that the node has added before them. Adding it again would
// fail, and ifup would skip all later commands.
func editCommands(text string, links []Link) string {
	exists := func(c ipcmd.Command) bool {
		return slices.ContainsFunc(links, func(l Link) bool { return slices.Contains(l.Routes, Route{c.To, c.Via}) })
	}
	var out strings.Builder
	var before string
	for line := range strings.Lines(text) {
		if changed := ipcmd.Replacing(line, exists); changed != line && ipcmd.Whole(before, line) {
			out.WriteString(block(strings.TrimSuffix(changed, "\n")+"\n") + disabled)
		}
		out.WriteString(line)
		before = line
	}
	return out.String()
}

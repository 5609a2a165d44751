package harness

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Exposed tells which files of containers and of the agent an ordinary user of a node can get to.
func (c *Cluster) Exposed(ctx context.Context, node string) error {
	// root lists everything, since names can be guessed. A symbolic link counts as what it leads to.
	const script = `{ find /vz /run/vzcluster -mindepth 2 -maxdepth 5 ! -path '*/lxcfs/mount/*'; find "$0" -mindepth 2 -maxdepth 4
		find /vz /run/vzcluster -maxdepth 1 -type f -perm /007 -printf '%p\n' >&3; } 3>&1 1>/run/exposed 2>/dev/null
		setpriv --reuid 1000 --regid 1000 --clear-groups sh -c 'while read -r p; do
			if [ -r "$p" ] || [ -d "$p" -a -x "$p" ]; then echo "$p"; fi; done' </run/exposed
		grep -q '^/vz/conf/' /run/exposed`
	out, err := c.Lab.Exec(ctx, node, "sh", "-c", script, c.Lab.SharedPath(""))
	if err != nil {
		return fmt.Errorf("list the files of a node that has a container: %w", err)
	}
	if open := strings.Fields(string(out)); len(open) > 0 {
		slices.SortStableFunc(open, func(a, b string) int { return strings.Count(a, "/") - strings.Count(b, "/") })
		return fmt.Errorf("a user of %s can read or search %d files: %s", node, len(open), strings.Join(open[:min(len(open), 20)], " "))
	}
	return nil
}

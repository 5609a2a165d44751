package guests

import (
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const bootID = "cat /proc/sys/kernel/random/boot_id"

func TestRebootAndPoweroff(t *testing.T) {
	for template, force := range map[string]string{releases[1]: "", "busybox": " -f -n"} {
		t.Run(template, func(t *testing.T) {
			g := create(t, template, "n1")
			ask := func(command string) {
				if force == "" {
					g.booted(t)
				}
				_, _ = c.CLI(t.Context(), "exec", g.name, "--", "sh", "-c", command+force) // it may be killed before it returns
			}
			reboot := func() {
				old := g.sh(t, bootID)
				ask("reboot")
				g.until(t, "id=$("+bootID+"); test $id != "+old)
			}
			reboot()

			// Neither a restored init nor one of a former agent is the agent's child.
			g.migrate(t)
			if err := c.Lab.KillNow(g.node); err != nil {
				t.Fatal(err)
			}
			if err := c.Lab.Start(g.node); err != nil {
				t.Fatal(err)
			}
			g.until(t, "true")
			reboot()

			ask("poweroff")
			poll(t, "poweroff", func() error {
				ct, err := c.Container(t.Context(), g.name)
				if err != nil || ct.State != cluster.ContainerStopped || ct.Want != cluster.WantStopped {
					return fmt.Errorf("%s, wanted %s: %v", ct.State, ct.Want, err)
				}
				return nil
			})
		})
	}
}

func TestInitDiesAtStart(t *testing.T) {
	fails(t, []string{"create", "dies", "--ostemplate", "busybox", "--init", "/bin/ls /missing", "--start"}, "exited with status 1", "/missing: No such file")
	fails(t, []string{"start", "dies"}, "exited with status 1")
	must(t, "destroy", "dies", "--yes")
}

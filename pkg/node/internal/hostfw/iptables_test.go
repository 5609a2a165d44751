package hostfw

import (
	"strings"
	"testing"
)

// FuzzChanges: whatever the table has, no rule of it is repeated into the script, and only the agent's chains and jumps are touched.
func FuzzChanges(f *testing.F) {
	f.Add("*filter\n:FORWARD DROP [0:0]\n:VZCLUSTER-INPUT - [0:0]\n-A FORWARD -j VZCLUSTER-FORWARD\n-A FORWARD -m comment --comment \"a b\" -j REJECT\nCOMMIT\n")
	f.Fuzz(func(t *testing.T, saved string) {
		for line := range strings.Lines(changes(saved, map[string][]string{"FORWARD": {"-i vzn1"}})) {
			if !strings.Contains(line, "VZCLUSTER-") || strings.Contains(line, "ACCEPT") && line != "-A VZCLUSTER-FORWARD -i vzn1 -j ACCEPT\n" {
				t.Errorf("%q", line)
			}
		}
	})
}

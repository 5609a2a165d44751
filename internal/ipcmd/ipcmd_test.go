package ipcmd

import (
	"strings"
	"testing"
)

// In these lines, ADD is what fails beside the node's route.
var lines = []string{
	"post-up /sbin/ip -6 ro ADD default via fd00::1 metric 1024 # ip route add default",
	`ExecStart=sh -c "ip route ADD via 10.0.0.1 default; ip r ADD 10.7.0.0/16 via $GW table main"`,
	"ip route add default via 10.0.0.1 table 7 && ip route add default via 10.0.0.1 metric 5",
	"route add default gw 10.0.0.1 | ip addr add 10.0.0.5/24 | ip rule add from 10.0.0.5",
	"ip route add $NET via 10.0.0.1 src 10.0.0.5",
	"#ip route add default via 10.0.0.1",
}

func always(Command) bool { return true }

func TestOnlyExclusiveCommandsAreChanged(t *testing.T) {
	for _, line := range lines {
		if got := Replacing(strings.ReplaceAll(line, "ADD", "add"), always); got != strings.ReplaceAll(line, "ADD", "replace") {
			t.Errorf("%s\nbecomes %s", line, got)
		}
	}
}

// A changed line adds the same, and none of it exclusively.
func FuzzReplacing(f *testing.F) {
	for _, line := range lines {
		f.Add(strings.ReplaceAll(line, "ADD", "add"))
	}
	f.Fuzz(func(t *testing.T, line string) {
		before, after := Parse(line), Parse(Replacing(line, always))
		if len(before) != len(after) {
			t.Fatalf("%v becomes %v", before, after)
		}
		for i, c := range before {
			if c.Exclusive, c.verb = false, after[i].verb; c != after[i] {
				t.Errorf("%v becomes %v", before[i], after[i])
			}
		}
	})
}

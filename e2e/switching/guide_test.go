package switching

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The commands in the table of docs/switching.md work in their order. e2e/pull has those that need an image server.
func TestTableOfPctCommands(t *testing.T) {
	text, err := os.ReadFile("../../docs/switching.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(text), "| `pct` | `vzctl-cluster` |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	local := strings.NewReplacer("TEMPLATE", "busybox --on n1", "192.0.2.5/24", "10.77.1.60/16")
	steps := []step{{`echo text >FILE`, 0, `^$`}}
	for row := range strings.Lines(table) {
		for _, m := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(strings.Split(row, "|")[2], -1) {
			if !strings.Contains(m[1], "images:") {
				steps = append(steps, step{"vzctl-cluster " + local.Replace(m[1]), 0, ``})
			}
		}
	}
	play(t, append(steps,
		step{`vzctl-cluster start 101 >/dev/null && vzctl exec 101 cat /root/FILE`, 0, `text$`},
		step{`vzctl-cluster destroy 101 --force && vzctl-cluster destroy 102 --force`, 0, `gone.*gone`}))
}

// Compat fails if this tree has taken away something that a release has promised. scripts/compat.sh runs it.
package main

import (
	_ "embed"
	"fmt"
	"os"
	"slices"
	"strings"
)

const usage = `usage: compat api RELEASE-SOURCE SOURCE      compare the exported Go API
       compat flags RELEASE BIN              compare commands, flags and defaults; RELEASE is of scripts/release.sh`

//go:embed allowed.txt
var allowed string

func main() {
	compare := map[string]func(old, now string) ([]string, error){"api": compareAPI, "flags": compareFlags}
	if len(os.Args) != 4 || compare[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, usage)
		os.Exit(2)
	}
	changes, err := compare[os.Args[1]](os.Args[2], os.Args[3])
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(2)
	}
	lines := strings.Split(allowed, "\n")
	if changes = slices.DeleteFunc(changes, func(c string) bool { return slices.Contains(lines, c) }); len(changes) > 0 {
		slices.Sort(changes)
		fmt.Println(strings.Join(slices.Compact(changes), "\n"))
		fmt.Println("Undo that. If docs/compatibility.md permits it, add the line to tools/internal/compat/allowed.txt, with the reason.")
		os.Exit(1)
	}
}

package diag

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var update = flag.Bool("update", false, "write docs/codes.md")

const pageHead = `# Codes

<!-- Generated from pkg/cluster/codes.txt by: go test ./internal/diag -update -->

Errors, findings and stored reasons have a member ~diagnostic~ beside their text, and ~warnings~ have ~warning_diagnostics~ in the same order. Decide by
those, since texts change. There are none in what was stored before store format 6, nor beside a member with a single meaning, such as the ~warnings~ that say why a list is incomplete.
The warnings of imports and simulations, and the problems of copies, networks and high availability, are only text. A migration has a code only if that says more than its phase.

~~~json
{"code": "protected", "object": {"kind": "container", "name": "101"},
 "action": {"operation": "set", "object": {"kind": "container", "name": "101"}, "field": "protect", "value": "no"}}
~~~

| member | meaning |
| --- | --- |
| ~code~ | one of those below. It keeps its meaning. Later releases add codes, also in place of a general one such as ~refused~ |
| ~object~ | what it is about |
| ~field~, ~value~ | the input at fault, by its flag's name |
| ~action~ | a suggested next step. ~operation~ names a command, and [routes.md](routes.md) has its routes |

It is in the CLI's ~-j~ error document, in [REST's problems](api.md), and in the [Go client's](client.md) ~Error~.
A gRPC status has a ~google.rpc.ErrorInfo~ of the domain ~vzcluster~, with the code as its reason and the JSON in the metadata ~diagnostic~;
one without it has only the general meaning of its status code.
`

var groupHeads = map[string]string{
	"errors":   "## Errors and reasons\n\nAn error, a reason or a warning may have any code on this page.",
	"warnings": "## Warnings",
	"findings": "## Findings\n\n`verify` reports these. A finding that follows from another has that one's diagnostic as its `cause`.",
	"blockers": "## Blockers\n\nThese keep a container from migrating live. `check` reports them, and [fidelity.md](fidelity.md) has the details.",
}

func TestPageIsCurrent(t *testing.T) {
	page, group := strings.ReplaceAll(pageHead, "~", "`"), ""
	for _, c := range cluster.Codes() {
		if c.Group != group {
			group = c.Group
			page += "\n" + groupHeads[group] + "\n\n| code | meaning |\n| --- | --- |\n"
		}
		if c.Action.Object.Name = strings.ToUpper(c.Action.Object.Kind); c.Action.Operation != "" {
			c.Meaning += " Suggests `" + c.Action.Command() + "`."
		}
		page += fmt.Sprintf("| `%s` | %s |\n", c.Code, c.Meaning)
	}
	const file = "../../docs/codes.md"
	if *update {
		if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(file); string(have) != page {
		t.Errorf("docs/codes.md is stale (%v); run: go test ./internal/diag -update", err)
	}
}

// spellings are the ways in which the source gives a code, each with the whole code.
var spellings = map[*regexp.Regexp]string{
	regexp.MustCompile(`(?:\b[cC]ode: +|\.Code = |\b(?:Code|[bB]locker)[A-Z]\w* += |(?:[bB]locker|Diagnose|diag\.Mark)\((?:\w+, )*|obstacle\{)"([a-z-]*[a-z])"`): "%s",
	regexp.MustCompile(`ReplicaFault = "([a-z-]+)"`):        "replica-%s",
	regexp.MustCompile(`brokenGroup\("([a-z-]+)"`):          "%s-broken",
	regexp.MustCompile(`\badd\("([a-z]+-[a-z]+)", fmt\.Sp`): "%s",
}

// The table has each code of the source, and no other. The second half also shows that the search misses no spelling.
func TestTableHasEveryCode(t *testing.T) {
	used, root := map[string]string{}, os.DirFS("../..")
	for _, dir := range []string{"cmd", "internal", "pkg"} {
		err := fs.WalkDir(root, dir, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(root, file)
			for pattern, format := range spellings {
				for _, m := range pattern.FindAllSubmatch(text, -1) {
					used[fmt.Sprintf(format, m[1])] = file
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	listed := map[string]string{}
	for _, c := range cluster.Codes() {
		if used[c.Code] == "" || listed[c.Code] == c.Group || groupHeads[c.Group] == "" {
			t.Errorf("%s is not used, is listed twice, or follows a malformed line", c.Code)
		}
		listed[c.Code] = c.Group
	}
	for code, file := range used {
		if listed[code] == "" {
			t.Errorf("%s has the code %s; add it to pkg/cluster/codes.txt", file, code)
		}
	}
}

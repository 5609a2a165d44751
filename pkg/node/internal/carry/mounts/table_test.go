package mounts

import (
	"fmt"
	"strings"
	"testing"
)

func TestExposed(t *testing.T) {
	for _, c := range []struct{ name, table, want string }{ // ID PARENT POINT
		{"parents first", "3 2 /a/b, 2 1 /a, 1 0 /, 4 1 /ab", "[1 2 3 4]"},
		{"stacked", "1 0 /, 2 1 /a, 3 2 /a, 4 3 /a/b, 5 1 /c", "[1 5]"},
		{"covered by a sibling", "1 0 /, 2 1 /a/b, 3 1 /a, 4 3 /a/c, 5 1 /d", "[1 5]"},
		{"two roots", "1 0 /, 2 1 /, 3 2 /a", "[]"},
		{"no root", "2 1 /a", "[]"},
		{"an ID twice", "1 0 /, 2 1 /a, 1 2 /a/b", "[1 2 1]"},
	} {
		var table Table
		for line := range strings.SplitSeq(c.table, ", ") {
			var m Mount
			if _, err := fmt.Sscan(line, &m.ID, &m.Parent, &m.Point); err != nil {
				t.Fatal(err)
			}
			table = append(table, m)
		}
		var ids []uint32
		for _, m := range table.Exposed() {
			ids = append(ids, m.ID)
		}
		if got := fmt.Sprint(ids); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

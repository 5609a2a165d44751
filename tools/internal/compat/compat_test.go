package main

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func writeTree(t *testing.T, files map[string]string) string {
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestAPI(t *testing.T) {
	released := map[string]string{
		"go.mod":                    "module example.org/m\n\ngo 1.27\n",
		"pkg/store/store.go":        "package store; const Format = 5; type Key struct{ Name string }; func Open(string) {}",
		"pkg/cluster/cluster.go":    "package cluster; type Spec struct{ Throttle bool }",
		"pkg/node/internal/x/x.go":  "package x; func X() {}",
		"proto/vzpb/vzpb.go":        "package vzpb; type ClusterClient interface{ Status() }",
		"pkg/clusterlike/almost.go": "package clusterlike",
	}
	old := writeTree(t, released)
	for _, tc := range []struct{ file, from, to, want string }{
		{"pkg/cluster/cluster.go", "bool", "*bool", "Spec.Throttle: changed from bool to *bool"},
		{"pkg/cluster/cluster.go", "bool", "bool; Tags []string", "Spec: old is comparable, new is not"},
		{"pkg/cluster/cluster.go", "bool", "bool; More int", ""},
		{"pkg/store/store.go", "Open", "open", "Open: removed"},
		{"pkg/store/store.go", "= 5", "= 6", ""},
		{"pkg/store/store.go", "= 5", "= 5; func New() {}", "New: added outside"},
		{"pkg/clusterlike/almost.go", "clusterlike", "clusterlike; var V int", "V: added outside"},
		{"pkg/fresh/fresh.go", "", "package fresh", "pkg/fresh: added outside"},
		{"pkg/node/internal/x/x.go", "X", "Y", ""},
		{"proto/vzpb/vzpb.go", "Status()", "Status(); Verify()", ""},
		{"proto/vzpb/vzpb.go", "Status()", "", "Status: removed"},
	} {
		files := maps.Clone(released)
		files[tc.file] = strings.Replace(files[tc.file], tc.from, tc.to, 1)
		changes, err := compareAPI(old, writeTree(t, files))
		if got := strings.Join(changes, "\n"); err != nil || !strings.Contains(got, tc.want) || (tc.want == "") != (got == "") {
			t.Errorf("%s to %s: %q, %v; want %q", tc.from, tc.to, got, err, tc.want)
		}
	}
}

func TestTypeMovedBehindAlias(t *testing.T) {
	const mod, key = "module example.org/m\n\ngo 1.27\n", "type Key struct{ Name string }; func (Key) Valid() {}"
	old := writeTree(t, map[string]string{"go.mod": mod, "proto/p.go": "package p", "pkg/store/s.go": "package store; func Open(Key) {}; " + key})
	for _, tc := range []struct{ from, to, want string }{{"", "", ""}, {"string", "int", "Key.Name: changed"}, {"Valid", "valid", "Key.Valid: removed"}} {
		changes, err := compareAPI(old, writeTree(t, map[string]string{"go.mod": mod, "proto/p.go": "package p",
			"pkg/store/s.go":      `package store; import "example.org/m/pkg/internal/x"; func Open(Key) {}; type Key = x.Key`,
			"pkg/internal/x/x.go": "package x; " + strings.Replace(key, tc.from, tc.to, 1)}))
		if got := strings.Join(changes, "\n"); err != nil || !strings.Contains(got, tc.want) || (tc.want == "") != (got == "") {
			t.Errorf("%s to %s: %q, %v; want %q", tc.from, tc.to, got, err, tc.want)
		}
	}
}

// cobraLike answers as a program with one command does.
const cobraLike = `#!/bin/sh
case "$*" in
*--save) ;;
*--help\ --*) for last; do :; done; echo "unknown flag: $last"; exit 1 ;;
move*) cat <<HELP
Aliases:
  move, mv

Flags:
  -t, --to NODE        the target
      --throttle       slow it down (default true)
      --mode hot|cold  how (default: the safest); see the manual
HELP
;;
*) cat <<HELP
Available Commands:
  move   moves it

Flags:
  -h, --help   this text
HELP
esac`

func TestFlags(t *testing.T) {
	old := writeTree(t, map[string]string{"p": cobraLike})
	for _, tc := range [][3]string{
		{"the target", "where to", ""},
		{"--throttle  ", "--slow-down ", "p move --throttle: removed"},
		{"-t, --to", "    --to", "p move -t: removed"},
		{"--to NODE", "--to     ", "p move --to: whether it takes a value has changed"},
		{" (default true)", "", `p move --throttle: default changed from "true" to ""`},
		{"hot|cold", "hot|warm|cold", ""},
		{"hot|cold", "hot", "p move --mode cold: removed"},
		{"the safest", "the fastest", `p move --mode: default changed from "the safest" to "the fastest"`},
		{"move, mv", "move", "p move: its alias mv is removed"},
		{"move*)", "gone*)", "p move: removed"},
		{"*--save) ;;", "", "p --save: removed|p move --save: removed"},
	} {
		now := writeTree(t, map[string]string{"p": strings.Replace(cobraLike, tc[0], tc[1], 1)})
		c := comparison{old: program{old + "/p", "p"}, now: program{now + "/p", "p"}, hidden: []string{"--save"}}
		if err := c.walk(nil, help{}); err != nil || strings.Join(c.changes, "|") != tc[2] {
			t.Errorf("%s to %s: %q, %v", tc[0], tc[1], c.changes, err)
		}
	}
}

func FuzzParseHelp(f *testing.F) {
	f.Add(cobraLike)
	f.Fuzz(func(t *testing.T, text string) {
		h := parseHelp(text)
		for _, name := range slices.Concat(slices.Collect(maps.Keys(h.flags)), h.commands, h.aliases) {
			if !strings.Contains(text, name) {
				t.Errorf("it has made up %q", name)
			}
		}
	})
}

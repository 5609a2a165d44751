package client

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// TestOutsideModule builds the program of docs/client.md, and the package's examples, in a module of their own.
func TestOutsideModule(t *testing.T) {
	blocks := must(harness.Blocks("../../docs/client.md"))
	examples := strings.Replace(string(must(os.ReadFile("../../pkg/client/example_test.go"))), "package client_test", "package main", 1)
	calls := regexp.MustCompile(`Example\w+\(\)`).FindAllString(examples, -1)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"main.go":          blocks[slices.IndexFunc(blocks, func(b harness.Block) bool { return b.Tag == "go" })].Text,
		"examples/main.go": examples + "\nfunc main() {\n" + strings.Join(calls, "\n") + "\n}\n",
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	bash(t, harness.Script{Dir: dir, Env: []string{"CHECKOUT=" + must(filepath.Abs("../..")), "GOFLAGS=-mod=mod " + os.Getenv("GOFLAGS")},
		Text: "vzctl-cluster template import debian-13 $BUSYBOX\n" + must(harness.Examples("../../docs/client.md")) + `
go run ./examples >examples.out
go list -deps . >deps.out
! grep -E 'opencontainers|hashicorp' deps.out || exit 1
vzctl-cluster -j history hello | jq -e 'length == 1 and .[0].phase == "done" and .[0].stats.way == "precopy"'
vzctl-cluster -j show hello | jq -e '.status == "running"'
vzctl-cluster destroy hello --force
vzctl-cluster template remove debian-13`})
	want := "example is running\nexample has 64 MiB\nexample\nexit code 0\nthe migration is done\na migration was requested\nerror: <nil>\nerror: <nil>\n"
	if got := string(must(os.ReadFile(filepath.Join(dir, "examples.out")))); got != want {
		t.Errorf("the examples print\n%swant\n%s", got, want)
	}
}

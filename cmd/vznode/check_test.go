package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/spf13/pflag"
)

// configured parses "--bridge given" and then a configuration file.
func configured(t *testing.T, content string) (*flags, error) {
	path := filepath.Join(t.TempDir(), "vznode.conf")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	f, set := new(flags), pflag.NewFlagSet("", pflag.ContinueOnError)
	set.Usage = func() {}
	f.register(set)
	if err := set.Parse([]string{"--bridge", "given"}); err != nil {
		t.Fatal(err)
	}
	return f, readAgentConfig(path, set)
}

func TestAgentConfig(t *testing.T) {
	for _, content := range []string{
		"VZNODE_OPTS=--bridge br1 --masters a:1,b:1",
		"OTHER=1\r\nVZNODE_OPTS='--join=a:1,b:1'\r\n#VZNODE_OPTS=--bad\r\n",
		"VZNODE_OPTS=--bad\nVZNODE_OPTS=\"--masters a:1 \\\n  --masters b:1\"\n",
	} {
		f, err := configured(t, content)
		if err != nil || f.container.Bridge != "given" || !slices.Equal(f.node.Masters, []string{"a:1", "b:1"}) {
			t.Errorf("%q: bridge %s, masters %v, err %v", content, f.container.Bridge, f.node.Masters, err)
		}
	}
	if _, err := configured(t, "VZNODE_OPTS=--bad"); err == nil {
		t.Error("an unknown flag is accepted")
	}
}

func FuzzAgentConfig(f *testing.F) {
	f.Add("VZNODE_OPTS=--bridge br1")
	f.Fuzz(func(t *testing.T, content string) {
		if got, _ := configured(t, content); got.container.Bridge != "given" {
			t.Errorf("the file overrode the command line: %s", got.container.Bridge)
		}
	})
}

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vznode/internal/hostcheck"
)

// configured parses "--bridge given" and then a configuration file.
func configured(t *testing.T, content string) (*flags, hostcheck.Result, error) {
	keepEnvironment(t)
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
	result, err := readAgentConfig(t.Context(), path, set)
	return f, result, err
}

// keepEnvironment undoes what a file sets.
func keepEnvironment(t *testing.T) {
	before := os.Environ()
	t.Cleanup(func() {
		os.Clearenv()
		for _, entry := range before {
			name, value, _ := strings.Cut(entry, "=")
			_ = os.Setenv(name, value)
		}
	})
}

func TestAgentConfig(t *testing.T) {
	for _, content := range []string{
		"VZNODE_OPTS=--bridge br1 --masters a:1,b:1",
		"OTHER=1\r\nVZNODE_OPTS='--join=a:1,b:1'\r\n#VZNODE_OPTS=--bad\r\n",
		"VZNODE_OPTS=--bad\nVZNODE_OPTS=\"--masters a:1 \\\n  --masters b:1\"\n",
		"OTHER=1\rVZNODE_OPTS=--masters a:1,b:1\r",
		"VZNODE_OPTS = --masters 'a:1,b:1'\nOTHER='\nVZNODE_OPTS=--bad\n'",
	} {
		f, result, err := configured(t, content)
		if err != nil || result.Status != hostcheck.OK || f.container.Bridge != "given" || !slices.Equal(f.node.Masters, []string{"a:1", "b:1"}) {
			t.Errorf("%q: bridge %s, masters %v, err %v", content, f.container.Bridge, f.node.Masters, err)
		}
	}
}

func TestConfigThatTheAgentRefuses(t *testing.T) {
	for _, opts := range []string{"--bad", "--json", "bridge br1", "--masters a:1, b:1", "--name n1 # first", "--name caf\xe9", "--shutdown-action wait", "--data-dir vz"} {
		if _, _, err := configured(t, "VZNODE_OPTS="+opts); err == nil {
			t.Errorf("%q is accepted", opts)
		}
	}
}

func TestConfigThatSystemdIgnores(t *testing.T) {
	for _, content := range []string{"", "VZNODE_OPT=-v", "export VZNODE_OPTS=-v", "\ufeffVZNODE_OPTS=-v", "VZNODE_OPTS=--name n1 \\\r\n -v\r\n"} {
		if f, result, err := configured(t, content); err != nil || result.Status != hostcheck.Warn || f.verbose {
			t.Errorf("%q: %v, verbose %v, err %v", content, result, f.verbose, err)
		}
	}
}

func TestCRIUIsTheUnits(t *testing.T) {
	for content, want := range map[string]string{"VZNODE_OPTS=": "", "VZCLUSTER_CRIU=/file": "/file"} {
		t.Setenv("VZCLUSTER_CRIU", "/caller")
		if _, _, err := configured(t, content); err != nil || os.Getenv("VZCLUSTER_CRIU") != want {
			t.Errorf("%q: %q, %v", content, os.Getenv("VZCLUSTER_CRIU"), err)
		}
	}
}

func TestUnitIsAsAssumed(t *testing.T) {
	unit, err := os.ReadFile("../../packaging/systemd/vznode.service")
	if want := "\nEnvironmentFile=" + agentConfig + "\nExecStart=vznode " + unitArgs + " $VZNODE_OPTS\n"; !strings.Contains(string(unit), want) {
		t.Errorf("the unit lacks %q (error: %v)", want, err)
	}
}

func FuzzAgentConfig(f *testing.F) {
	f.Add("VZNODE_OPTS=--bridge br1")
	f.Fuzz(func(t *testing.T, content string) {
		if got, _, _ := configured(t, content); got.container.Bridge != "given" {
			t.Errorf("the file overrode the command line: %s", got.container.Bridge)
		}
	})
}

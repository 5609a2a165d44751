package main

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestExplicitNameWinsOverTheEnvironment(t *testing.T) {
	t.Setenv("VZLAB_NAME", "a")
	t.Setenv("VZLAB_DIR", "/labs/a")
	for want, args := range map[string][]string{"": {"--name=b"}, "/labs/a": {"--name=a"}, "/labs/b": {"--name=b", "--dir=/labs/b"}} {
		root := rootCommand()
		root.AddCommand(&cobra.Command{Use: "nothing", Run: func(*cobra.Command, []string) {}})
		root.SetArgs(append(args, "nothing"))
		if err := root.Execute(); err != nil {
			t.Fatal(err)
		}
		if got := root.Flag("dir").Value.String(); got != want {
			t.Errorf("%v: directory %q, want %q", args, got, want)
		}
	}
}

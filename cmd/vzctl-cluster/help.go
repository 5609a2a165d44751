package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// addGroup adds commands under a heading. The manual pages and scripts/compat.sh know a list of commands by the heading's last word.
func addGroup(root *cobra.Command, name string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: name, Title: name + " Commands:"})
	for _, cmd := range commands {
		cmd.GroupID = name
		root.AddCommand(cmd)
	}
}

// flagGroups divide a list of more than manyFlags. A flag NAME-del stands with NAME, and one that is not named here comes first.
var flagGroups = []struct{ name, flags string }{
	{"Action", "plan apply rehearse prepare unprepare monitor pause resume cancel"},
	{"Resource", "cpus cpuunits cpulimit cpumask ram ram-guarantee swap numproc diskspace diskinodes iolimit iopslimit ioprio"},
	{"Network", "network bridge bridge-map ipadd ipdel no-address gateway nameserver searchdomain netif new-mac rate security-group firewall cluster-firewall"},
	{"Guest", "hostname userpasswd ssh-key user-data init nesting privileged sandbox onboot bootorder"},
	{"Application", "image plain-http application entrypoint command env user workdir stop-signal"},
	{"Storage", "layout storage volume bind bind-accept device"},
	{"Placement", "on pool constraint prefer affinity anti-affinity spread rebalance relax no-make-room"},
	{"Migration", "fallback postcopy allow-inode-change max-downtime bwlimit throttle parallel deadline keep-sessions audit standby no-retain"},
	{"Availability", "ha ha-priority replica replica-interval max-data-loss"},
}

const manyFlags = 24

const helpFooter = `
vzctl-cluster takes the forms of vzctl, vzlist and vzmigrate that do not clash with its own, and is those programs when called by their names.
A context says which cluster and who you are: see 'context list'. --masters or the variable VZ_MASTERS give other addresses than its own.
With -j exactly one JSON document is written to stdout, also for an error; messages go to stderr.
An error is one line on stderr: "error: CODE: text".

`

// usage prints cobra's text, with a long list of flags in groups, and for the root what holds for all commands.
func usage(cmd *cobra.Command) error {
	var plain strings.Builder
	out := cmd.OutOrStderr()
	cmd.SetOut(&plain)
	defer cmd.SetOut(out)
	if err := new(cobra.Command).UsageFunc()(cmd); err != nil {
		return err
	}
	text := plain.String()
	if list := cmd.LocalFlags().FlagUsages(); strings.Count(list, "\n") > manyFlags {
		text = strings.Replace(text, list, groupedFlags(cmd.LocalFlags()), 1)
	}
	if !cmd.HasParent() {
		text += helpFooter + exitCodeTable() + "\n"
	}
	_, err := io.WriteString(out, text)
	return err
}

func groupedFlags(all *pflag.FlagSet) string {
	sets := make([]pflag.FlagSet, 1+len(flagGroups))
	all.VisitAll(func(f *pflag.Flag) {
		i := slices.IndexFunc(flagGroups, func(g struct{ name, flags string }) bool {
			return slices.Contains(strings.Fields(g.flags), strings.TrimSuffix(f.Name, "-del"))
		})
		sets[i+1].AddFlag(f)
	})
	text := sets[0].FlagUsages()
	for i, g := range flagGroups {
		if list := sets[i+1].FlagUsages(); list != "" {
			text += "\n" + g.name + " Flags:\n" + list
		}
	}
	return text
}

// exitCodeTable is the table of exit codes for the help.
func exitCodeTable() string {
	var b strings.Builder
	b.WriteString("Exit codes:\n")
	for _, e := range cli.ExitCodes() {
		fmt.Fprintf(&b, "  %3d  %-16s %s\n", e.Exit, e.Code, e.Text)
	}
	b.WriteString("  exec and enter pass on the exit code of the command that they ran (128 + signal if one killed it).")
	return b.String()
}

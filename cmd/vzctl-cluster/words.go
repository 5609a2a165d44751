package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// foreignWords are the commands and flags of pct, incus and docker. Without a hint they mean the same as ours, and work wherever that does.
var foreignWords = []struct{ theirs, ours, hint string }{
	{"ls ps", "list", ""},
	{"info inspect", "show", ""},
	{"move", "migrate", ""},
	{"copy", "clone", ""},
	{"shell", "enter", ""},
	{"reboot", "restart", ""},
	{"shutdown", "stop", ""},
	{"stats", "top", ""},
	{"delete rm", "destroy", ""},
	{"rm delete", "remove", ""},
	{"rm remove", "delete", ""},
	{"launch run init", "create", "use 'create NAME --ostemplate TEMPLATE --start', or --image IMAGE for an application; 'template pull' fetches an image"},
	{"image images", "template", "use 'template list', 'template search' and 'template pull'"},
	{"cp push pull", "file", "use 'file push FILE CTID:PATH' and 'file pull CTID:PATH FILE', or for an image 'template pull'"},
	{"config rename resize update", "set", "'show CTID' prints the parameters, and 'set CTID' changes them, such as --name and --diskspace"},
	{"listsnapshot rollback delsnapshot", "snapshot", "use 'snapshot list', 'snapshot restore' and 'snapshot delete'"},
	{"export vzdump", "backup", "use 'backup CTID --output FILE'"},
	{"kill", "stop", "use 'stop CTID --fast'"},
	{"pause unpause", "suspend", "'suspend' saves a container's processes to disk, and 'resume' continues them"},
	{"cluster", "node", "use 'node list', 'master list' and 'evacuate NODE'"},
	{"--memory", "--ram", ""},
	{"--cores", "--cpus", ""},
	{"--target", "--to", ""},
	{"--target", "--on", ""},
	{"--ssh-public-keys", "--ssh-key", ""},
	{"--rootfs", "--diskspace", "use --diskspace SIZE"},
	{"--net0 --net1 --ip", "--ipadd", "use --network and --ipadd for eth0, and --netif for further interfaces"},
	{"--mp0 --mp1 --mount", "--volume", "use --volume NAME,mp=DIR,size=SIZE or --bind"},
	{"--password", "--userpasswd", "use --userpasswd root:PASSWORD"},
	{"--unprivileged", "--privileged", "leave it out: a container is unprivileged unless --privileged"},
	{"--restart --stateless", "--max-downtime", "use 'migrate --mode restart'"},
	{"--i --interactive", "--no-stdin", "leave it out: stdin is passed on unless --no-stdin"},
}

// aliasCommands gives the commands of a group their foreign names.
func aliasCommands(group *cobra.Command) {
	for _, cmd := range group.Commands() {
		for _, w := range foreignWords {
			if w.ours == cmd.Name() && w.hint == "" {
				cmd.Aliases = strings.Fields(w.theirs)
			}
		}
	}
}

// aliasFlags makes flags answer to their foreign names.
func aliasFlags(flags *pflag.FlagSet) {
	names := map[string]string{}
	for _, w := range foreignWords {
		if ours, isFlag := strings.CutPrefix(w.ours, "--"); isFlag && w.hint == "" && flags.Lookup(ours) != nil {
			names[w.theirs[2:]] = ours
		}
	}
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(names[name], name))
	})
}

// foreignHint returns our word for one that does not work here, and what to do instead.
func foreignHint(word string) (ours, hint string) {
	for _, w := range foreignWords {
		if w.hint != "" && slices.Contains(strings.Fields(w.theirs), word) {
			return w.ours, w.hint
		}
	}
	return "", ""
}

// commandHint is the error for a foreign command among the root's words, or nil. It comes before the parser would refuse that one's flags.
func commandHint(root *cobra.Command, words []string) error {
	for i := 0; i < len(words); i++ {
		if ours, hint := foreignHint(words[i]); !strings.HasPrefix(words[i], "-") {
			if hint == "" {
				break
			}
			return cli.Errorf(cli.Usage, "unknown command %q: %s; see 'vzctl-cluster %s --help'", words[i], hint, ours)
		}
		if f := root.PersistentFlags().Lookup(strings.TrimPrefix(words[i], "--")); f != nil && f.NoOptDefVal == "" {
			i++ // its value
		}
	}
	return nil
}

// flagHint continues the parser's error if that is about a foreign flag.
func flagHint(cmd *cobra.Command, err error) string {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if ours, hint := foreignHint("--" + unknown.GetSpecifiedName()); hint != "" && cmd.Flags().Lookup(ours[2:]) != nil {
			return "; " + hint
		}
	}
	return ""
}

// bareSizes are the flags whose numbers have a larger unit elsewhere. Below least, that one was probably meant.
var bareSizes = map[string]struct {
	unit, meant string
	least       uint64
	refused     bool // by the command
}{
	"ram":       {"bytes", "M", cluster.MinMemory, true},
	"diskspace": {"KiB", "G", cluster.MinDisk / cli.KiB, true},
	"swap":      {"bytes", "M", cli.MiB, false},
	"max-bytes": {"bytes", "M", cli.MiB, false},
	"bwlimit":   {"bytes per second", "M", 128 * cli.KiB, false},
}

// explainUnits runs work, and names the unit of each absurd bare size: in a warning before it, or in its refusal.
func explainUnits(a *app.Invocation, flags *pflag.FlagSet, work func() error) error {
	refusal := ""
	flags.Visit(func(f *pflag.Flag) {
		size := bareSizes[f.Name]
		n, err := cli.ParseCount(f.Value.String())
		if err != nil || n == 0 || n >= size.least {
			return
		}
		if text := fmt.Sprintf("--%s %d is %[2]d %s; for %siB, write %[2]d%[4]s", f.Name, n, size.unit, size.meant); size.refused {
			refusal += " (" + text + ")"
		} else {
			a.Warn("%s", text)
		}
	})
	err := work()
	if client.Is(err, cli.Usage) {
		cli.AsError(err).Message += refusal
	}
	return err
}

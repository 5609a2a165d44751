package containers

import (
	"cmp"
	"context"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v2"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// inventoryHost has the variables of one container. None is free text, which Ansible would expand as a template.
type inventoryHost struct {
	Address string   `json:"ansible_host" yaml:"ansible_host"`
	Claimed bool     `json:"vzcluster_address_claimed" yaml:"vzcluster_address_claimed"` // only the guest says that it has it
	CTID    string   `json:"vzcluster_ctid" yaml:"vzcluster_ctid"`
	Node    string   `json:"vzcluster_node" yaml:"vzcluster_node"`
	Status  string   `json:"vzcluster_status" yaml:"vzcluster_status"`
	Tags    []string `json:"vzcluster_tags" yaml:"vzcluster_tags"`
}

type inventory struct {
	hosts  map[string]inventoryHost
	groups map[string][]string
}

func InventoryCommand(a *app.Invocation) *cobra.Command {
	var s follow.Selection
	var all, list bool
	var host string
	cmd := &cobra.Command{
		Use:   "inventory [--tag TAG] [--node NODE]",
		Short: "print an Ansible inventory, grouped by node, pool and tag",
		Long: `print the running containers as an Ansible inventory in YAML, or with -j in JSON. The groups are node_NODE, pool_POOL and tag_TAG, with _ for
each character that a group's name may not have. A host has the container's name, or else its CTID, and ansible_host is its first address.
A container without an address is left out, with a warning. --list and --host are what Ansible asks of an inventory script.`,
		Example: "  vzctl-cluster inventory >hosts.yml\n  ansible -i hosts.yml tag_web -m ping",
		RunE: func(cmd *cobra.Command, _ []string) error {
			inv, err := readInventory(cmd.Context(), a, s.Filter, all)
			if err != nil {
				return err
			}
			switch vars, known := inv.hosts[host]; {
			case list:
				return a.Document(inv.script())
			case known:
				return a.Document(vars)
			case cmd.Flags().Changed("host"):
				return cli.Errorf(cli.NotFound, "no host %q in the inventory; it has the running containers that have an address", host)
			case a.JSON:
				return a.Document(inv.file())
			}
			return yaml.NewEncoder(a.Out).Encode(inv.file())
		},
	}
	s.Register(cmd)
	f := cmd.Flags()
	f.BoolVarP(&all, "all", "a", false, "also the containers that do not run")
	f.BoolVar(&list, "list", false, "print the JSON of an inventory script")
	f.StringVar(&host, "host", "", "print the variables of the host `NAME` as JSON")
	cmd.MarkFlagsMutuallyExclusive("list", "host")
	return cmd
}

// ansibleNames are its own groups, and the machine that it runs on. Our groups have a _, which no container's name has.
var ansibleNames = []string{"all", "ungrouped", "localhost"}

var notInGroupRE = regexp.MustCompile(`\W`)

func readInventory(ctx context.Context, a *app.Invocation, f client.Filter, all bool) (inventory, error) {
	inv := inventory{map[string]inventoryHost{}, map[string][]string{}}
	spelled := map[string][]string{} // by group
	for s, err := range a.Leader().Containers(ctx, f) {
		if err != nil {
			return inv, err
		}
		if !all && s.State != cluster.ContainerRunning {
			continue
		}
		if g := s.GuestNetwork(); g != nil {
			for _, l := range g.Disputed {
				a.Warn("container %s claims %s, which %s has too; that address is left out", cli.Title(&s.Container), l.Address, l.Holder)
			}
		}
		addresses := s.Addresses()
		i := slices.IndexFunc(addresses, func(a string) bool { return cluster.AddrOf(a).IsValid() })
		if i < 0 { // Ansible would look its name up, and might find another host
			a.Warn("container %s has no address, and is left out", cli.Title(&s.Container))
			continue
		}
		name := cmp.Or(s.Name, s.CTID)
		if slices.Contains(ansibleNames, name) {
			a.Warn("container %s is the host %s, since its name means something else to Ansible", cli.Title(&s.Container), s.CTID)
			name = s.CTID
		}
		claimed := !slices.Contains(s.Spec.Net.AllAddresses(), addresses[i])
		inv.hosts[name] = inventoryHost{cluster.AddrOf(addresses[i]).WithZone("").String(), claimed, s.CTID, s.Node, lookup.ContainerDoc{ContainerStatus: s}.StatusText(), append([]string{}, s.Spec.Tags...)}
		for _, text := range groupsOf(s.Container) {
			group := notInGroupRE.ReplaceAllString(text, "_")
			if !slices.Contains(spelled[group], text) {
				if spelled[group] = append(spelled[group], text); len(spelled[group]) > 1 {
					a.Warn("%s and %s are both the group %s", spelled[group][0], text, group)
				}
			}
			inv.groups[group] = slices.Compact(append(inv.groups[group], name))
		}
	}
	return inv, nil
}

func groupsOf(c cluster.Container) []string {
	groups := []string{"node_" + c.Node}
	if pool := c.Spec.Rules.Pool; pool != "" {
		groups = append(groups, "pool_"+pool)
	}
	for _, tag := range c.Spec.Tags {
		groups = append(groups, "tag_"+tag)
	}
	return groups
}

// file is the form of an inventory file.
func (inv inventory) file() any {
	children := map[string]any{}
	for group, names := range inv.groups {
		hosts := map[string]struct{}{}
		for _, name := range names {
			hosts[name] = struct{}{}
		}
		children[group] = map[string]any{"hosts": hosts}
	}
	return map[string]any{"all": map[string]any{"hosts": inv.hosts, "children": children}}
}

// script is the form that an inventory script prints.
func (inv inventory) script() any {
	doc := map[string]any{"_meta": map[string]any{"hostvars": inv.hosts}}
	for group, names := range inv.groups {
		doc[group] = map[string]any{"hosts": names}
	}
	return doc
}

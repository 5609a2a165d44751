package hosts

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// removedDoc is the JSON document of a removal.
type removedDoc struct {
	Name      string   `json:"name"`
	Forgotten []string `json:"forgotten,omitempty"` // CTIDs
	Left      []string `json:"copies_left,omitempty"`
	Unknown   bool     `json:"copies_unknown,omitempty"`
	Op        string   `json:"op"`
}

func nodeRemoveCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var force bool
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "remove a node from the cluster and revoke its access",
		Long: "remove a node from the cluster and revoke its access within seconds. It can only come back with a new join token. A node that has containers is\n" +
			"refused. --force removes an offline node that is permanently lost: its containers' records are deleted, and copies of them are\n" +
			"stopped and set aside if the host ever joins again (see 'adopt'). Make sure that it is really off: containers on a host that is only unreachable keep running.\n" +
			"The node first deletes the copies that it has retained from an evacuation. Copies that stay on its disk are named.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if force {
				if err := a.Confirmed("Forget node %s and every container that is on it?", args[0]); err != nil {
					return err
				}
			}
			req := &vzpb.RemoveNodeRequest{OpKey: o.Key(), Name: args[0], Force: force}
			resp, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.RemoveNode, req)
			if err != nil {
				return err
			}
			a.WarnAll(resp.GetWarnings())
			doc := removedDoc{args[0], resp.GetForgotten(), resp.GetCopiesLeft(), resp.GetCopiesUnknown(), o.Key()}
			if copies := doc.Left; len(copies) > 0 || doc.Unknown {
				if doc.Unknown {
					copies = append(slices.Clone(copies), "containers that the masters cannot name")
				}
				a.Warn("the disk of %s may still have copies of %s, in its data directory (/vz). Links there may lead to running containers on shared storage, "+
					"so unmount that before you delete anything",
					args[0], strings.Join(copies, ", "))
			}
			if len(doc.Forgotten) > 0 {
				return a.Result(doc, "node %s is removed; forgotten with it: %s", args[0], strings.Join(doc.Forgotten, ", "))
			}
			return a.Result(doc, "node %s is removed", args[0])
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "even if it has containers: their records are deleted")
	return o.Command(cmd)
}

package recovery

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func CopiesCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "copies CTID",
		Short: "list all that exists of a container and its volumes, with place and age",
		Long: "list a container's own files, its replicas, retained and kept copies, what a migration has left, and its backups. A copy has all that was\n" +
			"written more than AGE ago. 'failover --from' and 'node recover --from' take any that is usable.",
		RunE: func(cmd *cobra.Command, args []string) error { return listCopies(cmd.Context(), a, args[0]) },
	}
}

func listCopies(ctx context.Context, a *app.Invocation, name string) error {
	all, err := client.QueryRecord[cluster.ContainerCopies](ctx, a.API().Untimed(), vzpb.ClusterClient.ListCopies, &vzpb.ListCopiesRequest{Name: name})
	if err != nil {
		return err
	}
	a.WarnAll(all.Warnings)
	g := app.NewGrid("COPY", "AGE", "VOLUMES", "LACKS", "USABLE", "NOTES")
	for _, cp := range all.Copies {
		usable, notes := "yes", cp.Notes
		if cp.Problem != "" {
			usable, notes = "no", append([]string{cp.Problem}, notes...)
		}
		if cp.Node != "" && cp.Place != "" {
			notes = append(notes, "in "+cp.Place)
		}
		g.Add(cp.ID, copyAge(cp.Age), strings.Join(cp.Volumes, ","), strings.Join(cp.Missing, ","), usable, strings.Join(notes, "; "))
	}
	a.Print("%s", g)
	return a.Answer(all)
}

func copyAge(age time.Duration) string {
	switch {
	case age == 0:
		return "current"
	case age < 0:
		return "unknown"
	}
	return (age + time.Second - 1).Truncate(time.Second).String()
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (a *app) copiesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "copies CTID",
		Short: "list all that exists of a container and its volumes, with place and age",
		Long: "list a container's own files, its replicas, retained and kept copies, what a migration has left, and its backups. A copy has all that was\n" +
			"written more than AGE ago. 'failover --from' and 'node recover --from' take any that is usable.",
		Args:              operands("CTID"),
		RunE:              runE(func(cmd *cobra.Command, args []string) error { return a.listCopies(cmd.Context(), args[0]) }),
		ValidArgsFunction: a.completeContainer,
	}
}

func (a *app) listCopies(ctx context.Context, name string) error {
	resp, err := patiently(ctx, a, "", vzpb.ClusterClient.ListCopies, &vzpb.ListCopiesRequest{Name: name})
	if err != nil {
		return err
	}
	var all cluster.ContainerCopies
	if err := decode(resp.Json, &all); err != nil {
		return err
	}
	for _, w := range all.Warnings {
		a.warn("%s", w)
	}
	if a.json {
		return a.result(all, "")
	}
	w := tabwriter.NewWriter(a.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "COPY\tAGE\tVOLUMES\tLACKS\tUSABLE\tNOTES")
	for _, cp := range all.Copies {
		usable, notes := "yes", cp.Notes
		if cp.Problem != "" {
			usable, notes = "no", append([]string{cp.Problem}, notes...)
		}
		if cp.Node != "" && cp.Place != "" {
			notes = append(notes, "in "+cp.Place)
		}
		printCells(w, cp.ID, copyAge(cp.Age), strings.Join(cp.Volumes, ","), strings.Join(cp.Missing, ","), usable, strings.Join(notes, "; "))
	}
	return w.Flush()
}

func printCells(w io.Writer, cells ...string) {
	for i, cell := range cells {
		cells[i] = cmp.Or(cli.Line(cell), "-")
	}
	fmt.Fprintln(w, strings.Join(cells, "\t"))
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

package main

import (
	"context"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// deferredByAgent lists the flags of those fields that the agent of a node, being of an older release, applies only at a start.
func (a *app) deferredByAgent(ctx context.Context, node string, fields []string) (flags []string) {
	for _, p := range cluster.Params() {
		if slices.Contains(fields, p.Field) && (p.Field == cluster.FieldHostname || strings.HasPrefix(p.Field, "net.")) {
			flags = append(flags, "--"+p.Flag)
		}
	}
	if flags == nil {
		return nil
	}
	resp, err := query(ctx, a, vzpb.ClusterClient.ListNodes, &vzpb.ListNodesRequest{Name: node})
	if err != nil {
		return nil // the change is made; this is only a remark
	}
	for _, r := range resp.GetNodes() {
		if d, err := nodeOf(r); err == nil && d.Name == node && len(d.Info.Net.Networks) == 0 {
			return flags
		}
	}
	return nil
}

func interfacesText(n cluster.Network) string {
	var all []string
	for _, f := range n.Interfaces {
		all = append(all, f.String())
	}
	return strings.Join(all, " ")
}

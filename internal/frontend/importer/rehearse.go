package importer

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/shell"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// rehearse asks whether the cluster would take the container, and its node start it, before a file is sent.
func (m *Importer) rehearse(ctx context.Context, h *vzpb.RestoreBackupRequest_Header, spec cluster.Spec, starts bool) (s client.ContainerStatus, err error) {
	req := &vzpb.CreateContainerRequest{OpKey: rand.Text(), Name: h.Name, On: h.On, DryRun: true, FromArchive: true, Yielding: h.Yielding, FileBytes: h.FileBytes, Start: starts}
	if req.SpecJson, err = json.Marshal(spec); err != nil {
		return s, err
	}
	if h.Ctid != "" {
		req.Name, req.Alias = h.Ctid, h.Name
	}
	resp, err := client.Submit(ctx, m.Client, vzpb.ClusterClient.CreateContainer, req)
	if err == nil {
		return client.ContainerOf(resp)
	}
	e := *cli.AsError(err)
	switch d := e.Diagnostic; {
	case d.Code == cluster.CodeExists:
		e.Message += " with --as"
	case d.Field == "mac":
		e.Message += " (--new-mac)"
	case e.Code == cli.NotFound && d.Object.Kind == "template":
		e = cli.Error{Code: cli.Conflict, Message: "the masters are of a release without import; upgrade them"}
	}
	e.Message, e.Op = e.Message+unchanged, ""
	return s, &e
}

const unchanged = "; nothing was changed"

// adviseOnBinds says how to go on if the cluster's refusal is about the directory of a bind mount. That may be a file, as in Incus.
func adviseOnBinds(err error, spec cluster.Spec) error {
	for _, b := range spec.Binds {
		if e := *cli.AsError(err); strings.Contains(strings.ReplaceAll(e.Message, ", ", "; "), "has no directory "+b.Source+"; ") {
			e.Message = fmt.Sprintf("%s. Make it on a node, or give --bind-del %s to go without. A file cannot be mounted: copy it in afterwards with 'file push'%s",
				strings.TrimSuffix(e.Message, unchanged), shell.Word(b.MountPoint), unchanged)
			return &e
		}
	}
	return err
}

// rehearseOptional is rehearse for a container that leaves out those of its optional mounts and devices that no node provides.
func (m *Importer) rehearseOptional(ctx context.Context, from *Source, p *plan) (client.ContainerStatus, error) {
	try := func(without []string) (cluster.Spec, client.ContainerStatus, error) {
		spec := p.spec
		spec.Binds = slices.DeleteFunc(slices.Clone(spec.Binds), func(b cluster.Bind) bool { return slices.Contains(without, b.MountPoint) })
		spec.Devices = slices.DeleteFunc(slices.Clone(spec.Devices), func(d string) bool { return slices.Contains(without, d) })
		s, err := m.rehearse(ctx, p.header, spec, !m.Stopped)
		return spec, s, err
	}
	lacking := func(err error) bool {
		return slices.Contains([]string{cluster.CodeRefused, cluster.CodeNoRoom, cluster.CodeStartRefused}, cli.AsError(err).Diagnostic.Code)
	}
	own := m.Own()
	given := append(mountPoints(own), own.Devices...)
	optional := slices.DeleteFunc(slices.Sorted(maps.Keys(from.Optional)), func(name string) bool { return slices.Contains(given, name) })
	_, s, err := try(nil)
	if err == nil || len(optional) == 0 || !lacking(err) {
		return s, err
	}
	spec, s, err := try(optional)
	if err != nil {
		return s, err
	}
	without := optional
	for _, name := range optional {
		others := slices.DeleteFunc(slices.Clone(without), func(o string) bool { return o == name })
		switch with, placed, err := try(others); {
		case err == nil:
			spec, s, without = with, placed, others
		case lacking(err):
			from.LeaveOut(name, strings.TrimSuffix(cli.AsError(err).Message, unchanged))
		default:
			return s, err
		}
	}
	p.spec = spec
	return s, nil
}

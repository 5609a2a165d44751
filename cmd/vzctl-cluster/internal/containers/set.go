package containers

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/templates"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func SetCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var s specflags.Flags
	var mode string
	cmd := &cobra.Command{
		Use:     "set CTID parameters [-- COMMAND...]",
		Short:   "change a container's parameters; they are kept",
		Long:    "change a container's parameters. They are kept (vzctl's --save is not needed) and apply at once, except these, which apply from the next start:\n" + strings.Join(atNextStart(cluster.FieldNames()), ", "),
		Example: "  vzctl-cluster set web1 --ram 2G --cpuunits 2000",
		Args:    beforeCommand("CTID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.TakeCommand(args[1:]); err != nil {
				return err
			}
			return Set(a, cmd, &o, &s, mode, args[0])
		},
	}
	s.RegisterSet(cmd.Flags())
	cmd.Flags().Bool("save", true, "accepted for compatibility with vzctl: parameters are always kept")
	_ = cmd.Flags().MarkHidden("save") // fails only for a flag that does not exist
	cmd.Flags().Var(app.Matching("restart|ignore", "^(restart|ignore)$", &mode), "setmode", "restart: restart a running container if a parameter needs that")
	cmd.Flags().Bool("bind-accept", false, "take the directories that its node has now for its shared bind mounts, after they were replaced")
	return o.Command(cmd)
}

func Set(a *app.Invocation, cmd *cobra.Command, o *app.Order, s *specflags.Flags, mode, name string) error {
	if accept, _ := cmd.Flags().GetBool("bind-accept"); accept {
		return acceptBinds(a, cmd, o, name)
	}
	fields := slices.Clone(s.Fields)
	edits := s.Attach.Edits()
	if len(s.Add)+len(s.Del) > 0 {
		edits = append(edits, s.AddressEdit())
	}
	if e, ok := s.InterfaceEdit(); ok {
		edits = append(edits, e)
	}
	for _, e := range edits {
		fields = append(fields, e.Field)
	}
	onlyLogins := len(fields) == 0 && s.Name == ""
	if onlyLogins && s.Logins().IsZero() && mode == "" {
		return app.Hinted(cmd, "no parameter to set")
	}
	if err := s.CheckLogins(); err != nil {
		return err
	}
	ctx := cmd.Context()
	d, err := lookup.Container(ctx, a, name)
	if err != nil {
		return err
	}
	if onlyLogins {
		err := setLogins(ctx, a, d, s.Logins())
		return a.Report(err, d, "container %s was changed", cli.Title(&d.Container))
	}
	edited, before := d.Spec, d.Spec.Net
	for _, e := range edits {
		if edited, err = edited.Edit(e); errors.Is(err, cluster.ErrNotInList) {
			return cli.Errorf(cli.Conflict, "container %s: %v", cli.Title(&d.Container), err)
		} else if err != nil {
			return specflags.Usage(err)
		}
	}
	s.Spec.Net.Addresses, s.Spec.Net.Interfaces = edited.Net.Addresses, edited.Net.Interfaces // for masters that do not know edits
	if len(s.Attach.Edits()) > 0 {
		s.Spec = s.Spec.WithAttachments(edited.Attachments())
	}
	if slices.Contains(fields, cluster.FieldEnv) {
		s.Spec.Env = edited.Env
	}
	next := d.Spec
	if len(fields) > 0 {
		next, err = d.Spec.Take(s.Spec, fields)
	}
	if err == nil {
		err = next.Validate()
	}
	if err != nil {
		return specflags.Usage(err)
	}
	op, err := a.API().Update(o.Keyed(ctx), d.CTID, client.Change{Spec: s.Spec, Fields: fields, Edits: edits, Name: s.Name})
	if err != nil {
		return err
	}
	if d.Spec.Application && len(s.Attach.Edits()) > 0 {
		templates.WarnOfHiding(ctx, a, d.Spec, op.Accepted.Spec)
	}
	d = lookup.ContainerDoc{ContainerStatus: op.Accepted, Op: op.Key}
	a.WarnAll(d.Warnings)
	if slices.Contains(fields, cluster.FieldHA) {
		d = awaitGuard(ctx, a, o, d)
	}
	if err := checkNamed(s, d); err != nil {
		return err
	}
	if err := setLogins(ctx, a, d, s.Logins()); err != nil {
		return cli.Partly(err, "container "+cli.Title(&d.Container)+" was changed, but not its logins", o.Key())
	}
	if d.DiskBefore != nil && d.DiskBefore.Layout != d.Spec.Layout && !a.JSON {
		a.Note("converting container %s to the layout %s", cli.Title(&d.Container), d.Spec.Layout.OrDir())
	}
	if d.DiskBefore != nil || d.AttachmentsBefore != nil {
		if d, err = follow.Await(ctx, o, "the change of "+cli.Title(&d.Container), op.Wait); err != nil {
			return err
		}
		d.Op, d.Warnings, d.WarningDiagnostics = op.Key, nil, nil
	}
	if d.Spec.DiskInodes != next.DiskInodes {
		return a.Result(d, "container %s was changed; its inodes grew with the image, to %d", cli.Title(&d.Container), d.Spec.DiskInodes)
	}
	if d.NodeState != "" && !d.NodeState.Reporting() {
		return a.Result(d, "container %s was changed in the records; node %s does not report, and applies that when it is back", cli.Title(&d.Container), d.Node)
	}
	if d.State == cluster.ContainerRunning {
		if later := slices.Concat(deferredByAgent(ctx, a, d.Node, fields), atNextStart(fields), dhcpChange(before, d.Spec.Net)); len(later) > 0 {
			if mode == "restart" && d.Spec.Application {
				trial := &vzpb.ContainerOpRequest{OpKey: o.Key() + ".check", Name: d.CTID, DryRun: true}
				if _, err := follow.Submit(ctx, a, vzpb.ClusterClient.RestartContainer, trial); client.Is(err, cli.Conflict) {
					a.Note("container %s was changed, and runs on with its former parameters", cli.Title(&d.Container))
					return err
				}
			}
			if mode == "restart" {
				return restarting.single(ctx, a, &app.Order{Op: o.Key() + ".restart", Wait: app.OrderWait}, &vzpb.ContainerOpRequest{}, d.CTID)
			}
			return a.Result(d, "container %s was changed; from its next start: %s", cli.Title(&d.Container), strings.Join(later, ", "))
		}
	}
	return a.Result(d, "container %s was changed", cli.Title(&d.Container))
}

// checkNamed notices masters that have ignored --name.
func checkNamed(s *specflags.Flags, d lookup.ContainerDoc) error {
	if s.Name != "" && d.Name != s.Name {
		return cli.Errorf(cli.Partial, "container %s did not get its name: upgrade the masters, then use 'set --name'", d.CTID)
	}
	return nil
}

// atNextStart lists the flags of those fields that do not reach a running container.
func atNextStart(fields []string) []string {
	var flags []string
	for _, p := range cluster.Params() {
		if p.Effect == cluster.EffectNextStart && slices.Contains(fields, p.Field) {
			flags = append(flags, "--"+p.Flag)
		}
	}
	return flags
}

// deferredByAgent lists the flags of those fields that the agent of a node, being of an older release, applies only at a start.
func deferredByAgent(ctx context.Context, a *app.Invocation, node string, fields []string) (flags []string) {
	for _, p := range cluster.Params() {
		if slices.Contains(fields, p.Field) && p.By == cluster.ByNetwork {
			flags = append(flags, "--"+p.Flag)
		}
	}
	if flags == nil {
		return nil
	}
	// An error does not matter: the change is made, and this is only a remark.
	if n, err := a.API().Node(ctx, node); err == nil && len(n.Info.Net.Networks) == 0 {
		return flags
	}
	return nil
}

// dhcpChange names the flag if an interface gets or loses DHCP: only some network managers start or end a client while they run.
func dhcpChange(before, after cluster.Network) []string {
	for _, f := range after.All() {
		had := slices.ContainsFunc(before.All(), func(old cluster.Interface) bool { return old.Name == f.Name && old.DHCP() })
		if had != f.DHCP() {
			return []string{"DHCP on " + f.Name}
		}
	}
	return nil
}

func acceptBinds(a *app.Invocation, cmd *cobra.Command, o *app.Order, name string) error {
	if other := app.FirstChanged(cmd, "bind-accept", "op-key", "save"); other != "" {
		return app.Hinted(cmd, "--bind-accept goes with no other change; give --"+other+" in a second command")
	}
	req := &vzpb.SetContainerRequest{OpKey: o.Key(), Name: name, SpecJson: []byte("{}"), AcceptBinds: true}
	d, err := follow.Submit(cmd.Context(), a, vzpb.ClusterClient.SetContainer, req)
	if err != nil {
		return err
	}
	a.WarnAll(d.Warnings)
	return follow.Done(a, o, d, "set", "takes the shared directories that "+d.Node+" has now, from its next start on")
}

// Package containers has the commands that create, list, change, start, stop and destroy containers.
package containers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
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

func CreateCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	s := specflags.Flags{Spec: cluster.Spec{OnBoot: true}} // a node's reboot must not lose a service silently
	var on string
	var start, noAddress bool
	var count uint64
	var image templates.ImageFlag
	cmd := &cobra.Command{
		Use:   "create CTID|NAME --ostemplate TEMPLATE|--image IMAGE [parameters] [-- COMMAND...]",
		Short: "create a container; the cluster chooses the node unless --on",
		Long: fmt.Sprintf(`create a container, stopped unless --start. A number is taken as its CTID (from %d); with a name the cluster picks a free CTID.
Without --on the cluster places it where that keeps the nodes most evenly loaded. The defaults are --cpus 1 --ram 512M --diskspace 2G
--onboot yes. With --dry-run it tells which nodes could take it and why others can't. --count N creates NAME-1 to NAME-N, and is refused unless all
of them fit. The cluster finishes the batch even if this command ends: see 'job list'.
Without --network and --bridge it joins the network that 'network default' shows, and without --ipadd it takes an address there.
With --image it is an application container, which runs the program of an OCI image. COMMAND replaces the image's command.`, cluster.MinCTID),
		Example: "  vzctl-cluster create web1 --ostemplate debian --ram 1G --ipadd 10.0.0.5/24 --start\n" +
			"  vzctl-cluster create db --image docker:postgres:17 --env POSTGRES_PASSWORD --volume data,mp=/var/lib/postgresql/data,size=10G --start",
		Args: beforeCommand("CTID|NAME"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := cmp.Or(s.CompleteNetwork(), s.TakeCommand(args[1:])); err != nil {
				return err
			}
			if image.Source != "" {
				s.Spec.Application, s.Spec.Template = true, "image" // all else is checked before the download
			}
			if s.Spec, err = s.Attach.Apply(s.Spec); err != nil {
				return err
			}
			if err := specflags.CheckCreate(args[0], on, s.Spec); err != nil {
				return err
			}
			if err := s.CheckLogins(); err != nil {
				return err
			}
			warnZeros(a, &s)
			if err := declineDefaults(cmd.Context(), a, &s, noAddress); err != nil {
				return err
			}
			unpulled := false
			if image.Source != "" {
				t, err := image.Template(cmd.Context(), a, &o)
				if err != nil {
					return err
				}
				s.Spec.Template, unpulled = t.Name, t.Digest == ""
				templates.WarnOfData(a, t, s.Spec)
			}
			if cmd.Flags().Changed("count") && unpulled {
				return cli.Errorf(cli.Conflict, "a dry run with --count needs the template; 'template pull' it first")
			}
			if cmd.Flags().Changed("count") {
				return createMany(cmd.Context(), a, &o, &s, args[0], on, start, int(count))
			}
			return create(cmd.Context(), a, &o, &s, args[0], on, start, unpulled)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	f := cmd.Flags()
	s.RegisterCreate(f)
	image.Register(f, "run this OCI image as an application")
	cmd.MarkFlagsMutuallyExclusive("image", "ostemplate")
	f.StringVar(&on, "on", "", "the `NODE` to create it on")
	f.BoolVar(&start, "start", false, "start it, too")
	f.BoolVar(&noAddress, "no-address", false, "take no address from the pool of the network that 'network default' shows")
	cmd.MarkFlagsMutuallyExclusive("no-address", "ipadd")
	f.Var(app.Parsed("N", &count, app.UpTo[uint64](cluster.MaxBatch)), "count", "create this many, at most 10,000, named NAME-1, NAME-2 and so on")
	o.RegisterWait(f, app.OrderWait)
	for _, single := range []string{"name", "userpasswd", "ssh-key"} {
		cmd.MarkFlagsMutuallyExclusive(single, "count")
	}
	cmd.MarkFlagsMutuallyExclusive("userpasswd", "detach")
	cmd.MarkFlagsMutuallyExclusive("ssh-key", "detach")
	return cmd
}

// beforeCommand checks for one operand, which an application's command may follow after --.
func beforeCommand(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if dash := cmd.ArgsLenAtDash(); dash > 0 {
			args = args[:dash]
		}
		return app.Operands(name)(cmd, args)
	}
}

func create(ctx context.Context, a *app.Invocation, o *app.Order, s *specflags.Flags, name, on string, start, unpulled bool) error {
	body, err := json.Marshal(s.Spec)
	if err != nil {
		return fmt.Errorf("encode parameters: %w", err)
	}
	req := &vzpb.CreateContainerRequest{OpKey: o.Key(), Name: name, Alias: s.Name, On: on, SpecJson: body, DryRun: o.DryRun, AssumeTemplate: unpulled}
	// Older masters would ignore it, but take the request for another than a released client's with the same key.
	if start {
		err := a.API().RequireFormat(ctx, cluster.Format6, "--start")
		if req.Start = err == nil; err != nil && !client.Is(err, cli.Conflict) {
			return err
		}
	}
	resp, err := client.Submit(ctx, a.API(), vzpb.ClusterClient.CreateContainer, req)
	if err != nil {
		return err
	}
	var why cluster.Placement
	d, err := lookup.ContainerOf(resp)
	d.Op, d.DryRun = o.Key(), o.DryRun
	if err := cmp.Or(err, client.Decode(resp.GetWhyJson(), &why), checkNamed(s, d)); err != nil {
		return err
	}
	if o.DryRun {
		doc := struct {
			lookup.ContainerDoc
			Why cluster.Placement `json:"why"`
		}{follow.Warned(a, d), why}
		if err := a.Result(doc, "container %s would be created on %s; nothing was changed", cli.Title(&d.Container), d.Node); err != nil || a.JSON {
			return err
		}
		a.PrintGrid(candidates(why))
		return a.Answer(doc)
	}
	ordered := d.Want == cluster.WantRunning // older masters leave the start to the client
	placed := follow.Warned(a, d)
	if !o.Detach || start {
		if d, err = follow.Container(ctx, a, o, d.CTID, "the creation of "+cli.Title(&d.Container), client.Created); err != nil {
			if e := cli.AsError(err); start && !ordered && e.Code == cli.UnknownOutcome { // 'job wait' would not start it
				e.Message = "the creation of " + name + " continues, but these masters are too old to start it; repeat the command with --op-key " + o.Key()
			}
			return err
		}
		follow.WarnOmitted(a, d)
		noteQuota(a, d)
	}
	made := fmt.Sprintf("container %s was created on %s", cli.Title(&d.Container), d.Node)
	begun, result := "creation on "+d.Node, "was created on "+d.Node
	if start {
		o = &app.Order{Op: o.Key() + ".start", Detach: o.Detach, Wait: o.Wait}
		if !ordered {
			d, err = Start(ctx, a, o, d.CTID)
		} else if !o.Detach {
			d, err = follow.Run(ctx, a, o, d, cluster.WantRunning, "start")
		}
		if err != nil {
			return cli.Partly(err, made+" but not started", o.Op)
		}
		begun, result = "start", "was created and runs on "+d.Node
	}
	if len(s.Add) == 0 && len(d.Spec.Net.Addresses) > 0 {
		result += " with " + strings.Join(d.Spec.Net.Addresses, " ")
	}
	if err := setLogins(ctx, a, d, s.Logins()); err != nil {
		return cli.Partly(err, made+", but its logins were not set", o.Key())
	}
	if !o.Detach || start { // else it is the same document
		d.Warnings, d.WarningDiagnostics = slices.Concat(placed.Warnings, d.Warnings), slices.Concat(placed.WarningDiagnostics, d.WarningDiagnostics)
	}
	return follow.Done(a, o, d, begun, result)
}

// warnZeros tells of a 0 that stands for the default, although set refuses it.
func warnZeros(a *app.Invocation, s *specflags.Flags) {
	for _, p := range cluster.Params() {
		if filled := s.Spec.WithDefaults(); slices.Contains(s.Fields, p.Field) && !p.IsSet(&s.Spec) && p.IsSet(&filled) {
			a.Warn("--%s 0 gives the default; for no limit say unlimited", p.Flag)
		}
	}
}

// setLogins writes passwords and keys into a container.
func setLogins(ctx context.Context, a *app.Invocation, d lookup.ContainerDoc, l client.Logins) error {
	if l.IsZero() {
		return nil
	}
	return a.Leader().SetLogins(ctx, d.Container, l)
}

// declineDefaults names eth0's network for --network default and for --no-address, since the masters take an empty name for
// the network of new containers and an address there.
func declineDefaults(ctx context.Context, a *app.Invocation, s *specflags.Flags, noAddress bool) error {
	n, ownBridge := &s.Spec.Net, slices.Contains(s.Fields, cluster.FieldNetwork)
	if n.Name != "" || n.Bridge != "" || !ownBridge && !noAddress {
		return nil
	}
	r, err := client.Query(ctx, a.API(), vzpb.ClusterClient.GetDefaultNetwork, &vzpb.GetDefaultNetworkRequest{})
	if client.IsUnsupported(err) { // older masters have no such setting
		return nil
	}
	if err == nil && r.Network != cluster.DefaultNetwork {
		if n.Name = r.Network; ownBridge {
			n.Name = cluster.DefaultNetwork
		}
	}
	return err
}

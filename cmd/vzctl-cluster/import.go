package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/foreign"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/openvz"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// importFlags say where a container comes from, and how it is to differ from its original.
type importFlags struct {
	copyFlags
	from, conf, as  string
	stopped, dryRun bool
	newMAC          bool
	empty           []string
	networks        map[string]string
	grace           time.Duration
	given           *pflag.FlagSet
}

// importSource is a container that can be read.
type importSource struct {
	*foreign.Container
	ctid  string // as its host calls it, if that is a number
	size  uint64 // of its files
	files importFiles
	live  *liveImport // nil: the original does not run
	close func()
}

// importDoc is the result of an import.
type importDoc struct {
	containerDoc
	Format       foreign.Format    `json:"format"`
	NoEquivalent []foreign.Note    `json:"no_equivalent"`
	DowntimeMS   int64             `json:"downtime_ms,omitempty"` // from the order to stop the original until init runs here
	Blockers     *cluster.Blockers `json:"blockers,omitempty"`    // of a live migration; absent: not checked
}

func (a *app) importCommand() *cobra.Command {
	m := importFlags{grace: 3 * time.Minute}
	cmd := &cobra.Command{
		Use:   "import {FILE | DIR | --from ssh://HOST/CTID} [parameters]",
		Short: "import a container from Proxmox, Incus, LXD or LXC, and start it",
		Long: `create a running container from a vzdump archive, an export of Incus or LXD (- is stdin), an LXC directory, or a root with --conf.
It keeps its name, MAC and IP addresses, limits, owners and mount points. Each setting without an equivalent is listed, and parameters
given here override the configuration, which is parsed and never executed. The command ends with the result of 'check'.
--from copies a container while it runs, stops it there, copies the rest and boots it here. The original is kept, stopped.
If an import fails, nothing remains here and the original is started again.`,
		Example: "  vzctl-cluster import vzdump-lxc-101-2026_01_01-00_00_00.tar.zst --dry-run\n" +
			"  vzctl-cluster import /var/lib/lxc/web1\n  vzctl-cluster import --from ssh://root@pve1/101 --bridge-map vmbr1=back",
		Args: optional("FILE"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			if (len(args) == 1) == (m.from != "") {
				return hinted(cmd, "give an archive, a directory or --from")
			}
			m.given = cmd.Flags()
			return a.importContainer(cmd.Context(), &m, args)
		}),
	}
	f := cmd.Flags()
	f.StringVar(&m.from, "from", "", "a running container, as `ssh://[USER@]HOST[:PORT]/CTID`; the login must be root")
	f.StringVar(&m.conf, "conf", "", "the configuration `FILE`, if the source has none or another is to be used")
	f.StringVar(&m.as, "as", "", "its `CTID|NAME` here (default: the original's)")
	f.StringToStringVar(&m.networks, "bridge-map", nil, "put the interfaces of a bridge into a network: `BRIDGE[.VLAN]=NETWORK`; can be repeated")
	f.StringArrayVar(&m.empty, "allow-empty", nil, "create the volume at this `DIR` empty if the source lacks its files; can be repeated")
	f.BoolVar(&m.spec.Privileged, "privileged", false, "without a user namespace: root inside is root of the node (default: as the original; =false turns it off)")
	f.Var(&param{typ: "DURATION", set: func(v string) (err error) { m.grace, err = parseDuration(v); return err }}, "stop-timeout",
		"with --from: how long the original may take to shut down until it is killed (default 3m)")
	f.BoolVar(&m.newMAC, "new-mac", false, "have the cluster choose the MAC addresses, for a copy beside the original")
	f.BoolVar(&m.stopped, "no-start", false, "leave it stopped")
	f.BoolVar(&m.dryRun, "dry-run", false, "read the source, ask the cluster, and list what has no equivalent; change nothing")
	a.registerCopy(cmd, &m.copyFlags)
	_ = f.MarkHidden("start") // fails only for a flag that does not exist
	return cmd
}

// readConfig returns the file of --conf; nil if there is none.
func (m *importFlags) readConfig() ([]byte, error) {
	if m.conf == "" {
		return nil, nil
	}
	f, err := os.Open(m.conf)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "%v", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, foreign.MaxConfig+1))
	if err == nil {
		_, err = foreign.Parse(text) // before a large root is read
	}
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "%s: %v", m.conf, err)
	}
	return text, nil
}

func (a *app) importContainer(ctx context.Context, m *importFlags, args []string) error {
	conf, err := m.readConfig()
	if err != nil {
		return err
	}
	var from *importSource
	if m.from != "" {
		from, err = a.openRemote(ctx, m, conf)
	} else {
		from, err = a.openFiles(ctx, m, args[0], conf)
	}
	if err != nil {
		return err
	}
	defer from.close()
	plan, err := a.planImport(ctx, m, from)
	if err != nil {
		return err
	}
	doc := importDoc{Format: from.Format, NoEquivalent: append([]foreign.Note{}, from.Notes...)}
	for _, n := range from.Notes {
		a.noEquivalent(n.Parameter, n.Value, n.Reason)
	}
	if doc.containerDoc, err = a.rehearseImport(ctx, plan.header); err != nil {
		return err
	}
	if doc.DryRun = m.dryRun; m.dryRun {
		return a.result(doc, "container %s would be imported to %s; nothing was changed", cli.Title(&doc.Container), doc.Node)
	}
	if doc.containerDoc, err = a.bring(ctx, m, from, plan); err != nil {
		return err
	}
	return a.finishImport(ctx, m, from, plan, doc)
}

func (a *app) noEquivalent(parameter, value, reason string) {
	if !a.json {
		fmt.Fprintln(a.out, cli.Line(fmt.Sprintf("no equivalent: %s=%q: %s", parameter, value, reason)))
	}
}

// bring makes the container and boots it, or leaves things as they were.
func (a *app) bring(ctx context.Context, m *importFlags, from *importSource, plan importPlan) (d containerDoc, err error) {
	manifest := backup.ManifestOf(cluster.Container{})
	if from.live != nil || plan.volumes {
		manifest.Format = backup.FormatMerged
	}
	d, err = a.sendFiles(ctx, plan.header, manifest, from.files)
	if err != nil {
		return d, a.undoImport(ctx, from, plan.header, "", err)
	}
	ctid := d.CTID
	a.warnOmitted(d)
	if from.live != nil {
		err = from.live.failed(from.live.Retire(ctx))
	}
	if err == nil && !m.stopped {
		if d, err = a.start(ctx, &order{wait: orderWait}, ctid); err == nil {
			from.live.noteStart()
			d, err = a.awaitBoot(ctx, d)
		}
	}
	if err != nil {
		return d, a.undoImport(ctx, from, plan.header, ctid, err)
	}
	return d, nil
}

// awaitBoot gives the guest a minute to start its services, and fails if it has stopped by then.
func (a *app) awaitBoot(ctx context.Context, d containerDoc) (containerDoc, error) {
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if a.shell(limited, d.CTID, nil, io.Discard, "set +e\n"+openvz.BootScript) != nil {
		a.warn("container %s was not seen to finish its boot; 'console %s' shows its messages", cli.Title(&d.Container), d.CTID)
	}
	now, err := a.container(ctx, d.CTID)
	switch {
	case err != nil: // it has started, and may have served clients since: not knowing more is no reason to destroy it
		return d, nil
	case now.State == cluster.ContainerStopped:
		return now, cli.Errorf(cli.Conflict, "it has stopped while it booted: %s", cmp.Or(now.Reason, "its init has exited"))
	}
	return now, nil
}

// undoImport removes the container, if it was made, and has the original run again. It returns the error to report.
func (a *app) undoImport(ctx context.Context, from *importSource, h *vzpb.RestoreBackupRequest_Header, ctid string, cause error) error {
	e := *cli.AsError(cause)
	if ctx.Err() != nil {
		e = cli.Error{Code: cli.Interrupted, Message: "interrupted"}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Minute)
	defer cancel()
	revive := func() string { return "" }
	if from.live != nil {
		revive = func() string { return "; " + from.live.Revive(ctx) }
	}
	if ctid == "" { // it was never started, so the original need not wait
		original := revive()
		if err := a.awaitWithdrawn(ctx, h); err != nil {
			return cli.Errorf(cli.UnknownOutcome, "%s; a stopped container %s may remain here and should be destroyed%s", e.Message, h.Name, original)
		}
		e.Message += "; nothing was imported" + original
		return &e
	}
	o := &order{wait: time.Minute}
	d, err := submitFor(ctx, a, vzpb.ClusterClient.DestroyContainer, &vzpb.ContainerOpRequest{OpKey: o.key(), Name: ctid, Force: true})
	if err == nil {
		err = a.awaitGone(ctx, o, &d.Container)
	}
	if err != nil && from.live != nil {
		return cli.Errorf(cli.UnknownOutcome, "%s; container %s could not be destroyed (%v) and may run here, so the original was not started; destroy it, then start the original", e.Message, ctid, err)
	}
	if err != nil {
		return cli.Errorf(cli.Partial, "%s; container %s could not be destroyed: %v", e.Message, ctid, err)
	}
	if e.Code == cli.UnknownOutcome {
		e = cli.Error{Code: cli.Conflict, Message: e.Message}
	}
	e.Message += "; nothing was imported" + revive()
	return &e
}

// awaitWithdrawn waits until the cluster has removed a container whose files did not arrive.
func (a *app) awaitWithdrawn(ctx context.Context, h *vzpb.RestoreBackupRequest_Header) error {
	_, err := a.operation(ctx, h.OpKey)
	if err == nil {
		var d containerDoc
		if d, err = a.container(ctx, h.Name); err == nil {
			err = a.awaitGone(ctx, &order{wait: time.Minute}, &d.Container)
		}
	}
	if err != nil && cli.AsError(err).Code == cli.NotFound {
		return nil
	}
	return err
}

// finishImport does what cannot undo the import any more, and reports.
func (a *app) finishImport(ctx context.Context, m *importFlags, from *importSource, plan importPlan, doc importDoc) (err error) {
	made := fmt.Sprintf("container %s was imported and is %s on %s", cli.Title(&doc.Container), doc.State, doc.Node)
	if live := from.live; live != nil {
		if doc.DowntimeMS = live.downtime.Milliseconds(); !m.stopped {
			made += fmt.Sprintf(" after %.1f s of downtime", live.downtime.Seconds())
		}
		if made += "; the original on " + live.Host + " is stopped"; from.Autostart {
			made += ", and its autostart is off"
		}
	}
	if plan.protect {
		req := &vzpb.SetContainerRequest{OpKey: newKey(), Name: doc.CTID, SpecJson: []byte(`{"protect":true}`), Fields: []string{cluster.FieldProtect}}
		if doc.containerDoc, err = submitFor(ctx, a, vzpb.ClusterClient.SetContainer, req); err != nil {
			return partly(err, made+", but it is not protected", req.OpKey)
		}
	}
	if err := a.setLogins(ctx, doc.containerDoc, &m.logins); err != nil {
		return partly(err, made+", but its logins were not set", "")
	}
	verdict := "container " + cli.Title(&doc.Container) + ": not checked for live migration; start it and run 'check'\n"
	if !m.stopped {
		if checked, err := a.checkOne(ctx, doc.Container, ""); err != nil {
			verdict = cli.Line(fmt.Sprintf("container %s: not checked for live migration: %v", cli.Title(&doc.Container), err)) + "\n"
		} else {
			verdict, doc.Blockers = checked.text(), new(append(cluster.Blockers{}, checked.Blockers...))
		}
	}
	if err = a.result(doc, "%s", made); err == nil && !a.json {
		_, err = fmt.Fprint(a.out, verdict)
	}
	return err
}

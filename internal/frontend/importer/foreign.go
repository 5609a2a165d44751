package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/openvz"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Source is a container of Proxmox, Incus or LXC that can be read.
type Source struct {
	*foreign.Container
	CTID     string        // as its host calls it, if that is a number
	Usage    foreign.Usage // only of an Original; other files are surveyed
	Files    Files
	Firewall foreign.FirewallFiles
	Original Original // nil: it does not run
}

// Original is a container that runs on another host. [Source.Files] stops it.
type Original interface {
	// Read gives add all its files once, and leaves it running.
	Read(ctx context.Context, add func(*fstree.Entry) error) error
	// Retire keeps it from starting again. It is called when all files have arrived.
	Retire(context.Context) error
	// Replaced is called when the new container runs.
	Replaced()
	// Revive has it run again after a failure, and says how that went.
	Revive(context.Context) string
	// Summary ends the sentence that reports the import.
	Summary() string
}

// Import makes a container of from and boots it, or leaves things as they were.
func (m *Importer) Import(ctx context.Context, from *Source) (r Result, err error) {
	p, err := m.plan(ctx, from)
	if err != nil {
		return r, err
	}
	r.ContainerStatus, err = m.rehearseOptional(ctx, from, &p)
	r.Format, r.NoEquivalent = from.Format, m.noted(from.Notes)
	if err != nil {
		return r, adviseOnBinds(err, p.spec)
	}
	if err := m.joinGroup(ctx, &p, r.Node); err != nil {
		return r, err
	}
	if err := m.vet(ctx, from, &p, r.ContainerStatus); err != nil {
		return r, err
	}
	if m.DryRun {
		r.Op, r.Summary = p.header.OpKey, fmt.Sprintf("container %s would be imported to %s; nothing was changed", cli.Title(&r.Container), r.Node)
		return r, nil
	}
	err = m.withGroup(ctx, p, func() (err error) {
		r.ContainerStatus, err = m.bring(ctx, from, p)
		return err
	})
	if err == nil {
		err = m.finish(ctx, from, p, &r)
	}
	return r, err
}

// vet makes the checks that the cluster cannot, and completes the header. The warnings of the rehearsal say what it has left open.
func (m *Importer) vet(ctx context.Context, from *Source, p *plan, rehearsed client.ContainerStatus) (err error) {
	if err := m.requireGrants(p.spec); err != nil {
		return err
	}
	if p.spec.Privileged && m.Privileged == nil {
		m.Warn("the original is privileged, so its files will run as root of the node; --privileged=false gives it a user namespace")
	}
	if m.DryRun {
		for _, text := range rehearsed.Warnings {
			m.Warn("%s", text)
		}
	}
	if from.Original != nil && m.DryRun {
		err = from.Original.Read(ctx, func(e *fstree.Entry) error { p.files.add(e); return nil })
	}
	if err == nil && (from.Original == nil || m.DryRun) {
		spec := p.spec
		spec.Layout = cmp.Or(spec.Layout, rehearsed.Spec.Layout) // the cluster's default
		err = cmp.Or(p.files.checkNames(spec), m.checkFiles(p.files, spec, !m.Stopped))
	}
	if err == nil {
		p.header.SpecJson, err = json.Marshal(p.spec)
	}
	return err
}

// surveyed has the files of a running original checked before it is stopped.
func (m *Importer) surveyed(files Files, p plan) Files {
	return func(ctx context.Context, add func(*fstree.Entry) error, accepted func() error) error {
		return files(ctx, func(e *fstree.Entry) error {
			p.files.add(e)
			return add(e)
		}, func() error {
			if err := p.files.checkStart(p.spec); err != nil && !m.Stopped {
				return cli.Errorf(cli.Conflict, "%v", err)
			}
			return accepted()
		})
	}
}

func (m *Importer) bring(ctx context.Context, from *Source, p plan) (s client.ContainerStatus, err error) {
	manifest, files := backup.ManifestOf(cluster.Container{}), from.Files
	if from.Original != nil {
		files = m.surveyed(files, p)
	}
	if from.Original != nil || len(p.spec.Volumes) > 0 {
		manifest.Format = backup.FormatMerged
	}
	if s, err = m.sendFiles(ctx, p.header, manifest, files); err != nil {
		return s, m.undo(ctx, from, p.header, "", err)
	}
	ctid := s.CTID
	m.WarnOmitted(s)
	if from.Original != nil {
		err = from.Original.Retire(ctx)
	}
	if err == nil && !m.Stopped {
		if s, err = m.start(ctx, "", ctid); err == nil {
			if from.Original != nil {
				from.Original.Replaced()
			}
			s, err = m.awaitBoot(ctx, s)
		}
	}
	if err != nil {
		return s, m.undo(ctx, from, p.header, ctid, err)
	}
	return s, nil
}

// awaitBoot gives the guest a minute to start its services, and fails if it has stopped by then.
func (m *Importer) awaitBoot(ctx context.Context, s client.ContainerStatus) (client.ContainerStatus, error) {
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if exit, err := m.Client.Exec(limited, s.CTID, client.Command{Argv: []string{"/bin/sh", "-c", openvz.BootScript}}); exit != 0 || err != nil {
		m.Warn("container %s was not seen to finish its boot; 'console %s' shows its messages", cli.Title(&s.Container), s.CTID)
	}
	now, err := m.Client.Container(ctx, s.CTID)
	switch {
	case err != nil: // it has started, and may have served clients since: not knowing more is no reason to destroy it
		return s, nil
	case now.State == cluster.ContainerStopped:
		return now, cli.Errorf(cli.Conflict, "it has stopped while it booted: %s", cmp.Or(now.Reason, "its init has exited"))
	}
	return now, nil
}

// undo removes the container, if it was made, and has the original run again. It returns the error to report.
func (m *Importer) undo(ctx context.Context, from *Source, h *vzpb.RestoreBackupRequest_Header, ctid string, cause error) error {
	e := *cli.AsError(cause)
	if e.Status == codes.AlreadyExists && from.Original == nil { // what has the name or the key is not this import's
		return &e
	}
	if ctx.Err() != nil {
		e = cli.Error{Code: cli.Interrupted, Message: "interrupted"}
	}
	ctx, cancel := context.WithTimeout(client.WithKey(context.WithoutCancel(ctx), ""), 5*time.Minute)
	defer cancel()
	revive := func() string { return "" }
	if from.Original != nil {
		revive = func() string { return "; " + from.Original.Revive(ctx) }
	}
	if ctid == "" { // it was never started, so the original need not wait
		original := revive()
		if err := m.awaitWithdrawn(ctx, h); err != nil {
			return cli.Errorf(cli.UnknownOutcome, "%s; a stopped container %s may remain here and should be destroyed%s", e.Message, h.Name, original)
		}
		e.Message += "; nothing was imported" + original
		return &e
	}
	err := m.destroy(ctx, ctid)
	if err != nil && from.Original != nil {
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

// removalWait is how long the removal of a failed import is waited for.
const removalWait = time.Minute

func (m *Importer) destroy(ctx context.Context, ctid string) error {
	op, err := m.Client.Destroy(ctx, ctid, true)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, removalWait)
	defer cancel()
	_, err = op.Wait(ctx)
	return err
}

// awaitWithdrawn waits until the cluster has removed a container whose files did not arrive.
func (m *Importer) awaitWithdrawn(ctx context.Context, h *vzpb.RestoreBackupRequest_Header) error {
	_, err := m.Client.Outcome(ctx, h.OpKey)
	if err == nil {
		var s client.ContainerStatus
		if s, err = m.Client.Container(ctx, h.Name); err == nil {
			ctx, cancel := context.WithTimeout(ctx, removalWait)
			defer cancel()
			err = m.Client.AwaitGone(ctx, s.Container)
		}
	}
	if client.Is(err, cli.NotFound) {
		return nil
	}
	return err
}

// finish does what cannot undo the import any more.
func (m *Importer) finish(ctx context.Context, from *Source, p plan, r *Result) error {
	r.Summary = fmt.Sprintf("container %s was imported and is %s on %s", cli.Title(&r.Container), r.State, r.Node)
	if from.Original != nil {
		r.Summary += from.Original.Summary()
	}
	if p.protect {
		if err := m.update(ctx, r, client.Change{Spec: cluster.Spec{Protect: true}, Fields: []string{cluster.FieldProtect}}); err != nil {
			return cli.Partly(err, r.Summary+", but it is not protected", r.Op)
		}
	}
	if err := m.Client.SetLogins(ctx, r.Container, m.Logins()); err != nil {
		return cli.Partly(err, r.Summary+", but its logins were not set", "")
	}
	if !m.Stopped {
		var found cluster.Blockers
		if found, r.CheckError = m.Client.Check(ctx, r.CTID, ""); r.CheckError == nil {
			r.Blockers = new(append(cluster.Blockers{}, found...))
		}
	}
	return nil
}

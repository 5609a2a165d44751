// Package importer makes containers of what users bring: backups, and the containers of Proxmox, Incus, LXC and OpenVZ. The command line
// and the REST API share it.
package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Options say how a container is to differ from its original.
type Options struct {
	specflags.Copy
	As         string // its CTID or name here
	Stopped    bool   // an import leaves it stopped
	DryRun     bool
	NewMAC     bool
	Privileged *bool                 // nil: as the original
	AllowEmpty []string              // mount points of volumes whose files the source may lack
	Networks   map[string]string     // by the original's BRIDGE[.VLAN]
	ConfFile   string                // the name of a configuration that did not come with the root
	Firewall   foreign.FirewallFiles // in the place of the source's
	Grants     []string              // the access to its node that the source may ask for

	restores bool // the source is a backup
}

// Importer makes one container.
type Importer struct {
	Options
	Client *client.Client

	Warn func(format string, args ...any)
	// Note is told of each setting without an equivalent, before anything is changed. It may be nil, as may Progress.
	Note     func(foreign.Note)
	Progress func(*vzpb.Progress)
}

// Result is the container that was made, or would be.
type Result struct {
	client.ContainerStatus
	Op           string // the key of the last change
	Format       foreign.Format
	NoEquivalent []foreign.Note
	Blockers     *cluster.Blockers // of a live migration; nil: not checked
	CheckError   error             // why a running one was not checked
	Summary      string
}

// stepWait is how long a start may take.
const stepWait = 10 * time.Minute

func (m *Importer) noted(notes []foreign.Note) []foreign.Note {
	for _, n := range notes {
		if m.Note != nil {
			m.Note(n)
		}
	}
	return append([]foreign.Note{}, notes...)
}

// WarnOmitted tells which attributes the storage of a new container could not hold, and what else its import has to say.
func (m *Importer) WarnOmitted(s client.ContainerStatus) {
	if text := cmp.Or(s.Task.Warning, s.Omitted); text != "" {
		m.Warn("container %s: %s", cli.Title(&s.Container), text)
	}
}

func (m *Importer) start(ctx context.Context, key, ctid string) (s client.ContainerStatus, err error) {
	ctx, cancel := context.WithTimeout(client.WithKey(ctx, key), stepWait)
	defer cancel()
	op, err := m.Client.Start(ctx, ctid)
	if err != nil {
		return s, err
	}
	s, err = op.Wait(ctx)
	for _, text := range s.Warnings {
		m.Warn("container %s: %s", cli.Title(&s.Container), text)
	}
	return s, err
}

// update changes what no node has to confirm.
func (m *Importer) update(ctx context.Context, r *Result, ch client.Change) error {
	r.Op = rand.Text()
	op, err := m.Client.Update(client.WithKey(ctx, r.Op), r.CTID, ch)
	if err == nil {
		r.ContainerStatus = op.Accepted
	}
	return err
}

// SetUp gives a container that was just made its name and logins, and starts it if asked to.
func (m *Importer) SetUp(ctx context.Context, s client.ContainerStatus) (r Result, err error) {
	r.ContainerStatus = s
	made := fmt.Sprintf("container %s was created on %s", cli.Title(&s.Container), s.Node)
	if node := m.Spec.Replica; node != "" && node != s.Spec.Replica {
		m.Warn("node %s cannot take its replica, so it has --replica auto", node)
	}
	if m.Name != "" && m.Name != s.Name {
		if err := m.update(ctx, &r, client.Change{Name: m.Name}); err != nil {
			return r, cli.Partly(err, made+" but not named", r.Op)
		}
	}
	if m.Start {
		r.Op = rand.Text()
		if r.ContainerStatus, err = m.start(ctx, r.Op, s.CTID); err != nil {
			return r, cli.Partly(err, made+" but not started", r.Op)
		}
	}
	if err := m.Client.SetLogins(ctx, r.Container, m.Logins()); err != nil {
		return r, cli.Partly(err, made+", but its logins were not set", "")
	}
	return r, nil
}

package importer

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// planGroup gives p the security group that takes the place of the original's firewall, if it had one.
func (m *Importer) planGroup(ctx context.Context, from *Source, p *plan) error {
	files := from.Firewall
	if m.Firewall.Guest != nil {
		files.Guest = m.Firewall.Guest
	}
	if m.Firewall.Cluster != nil {
		files.Cluster = m.Firewall.Cluster
	}
	chosen := slices.Contains(m.Fields, cluster.FieldSecurityGroups)
	switch given := m.Firewall.Guest != nil || m.Firewall.Cluster != nil; {
	case given && from.Format != foreign.Proxmox:
		return errNotProxmox
	case given && chosen:
		return cli.Errorf(cli.Usage, "--security-group replaces the original's firewall rules; give either, and not both")
	case given && files.Guest == nil:
		return cli.Errorf(cli.Usage, "--cluster-firewall: the source lacks the container's own rules; give /etc/pve/firewall/CTID.fw with --firewall")
	case chosen || files.Guest == nil:
		return nil
	}
	rules, on, err := from.TranslateFirewall(files)
	if err != nil {
		return cli.Errorf(cli.Usage, "%v; correct that in a copy and give it with --firewall, or give --security-group", err)
	} else if !on {
		return nil
	}
	if err := m.Client.RequireFormat(ctx, cluster.Format6, "security groups"); client.Is(err, cli.Conflict) {
		from.Note(foreign.Setting{Parameter: "firewall", Value: "on"}, "%v", err)
		return nil
	} else if err != nil {
		return err
	}
	g := cluster.SecurityGroup{Description: "Imported from Proxmox's firewall", Rules: rules}
	base := "pve-" + strings.Trim(fmt.Sprintf("%.48s", p.header.Name), "-")
	for _, g.Name = range []string{base, fmt.Sprintf("%s-%.4x", base, sha256.Sum256(fmt.Append(nil, rules)))} {
		there, err := m.Client.SecurityGroup(ctx, g.Name)
		if p.newGroup = client.Is(err, cli.NotFound); err != nil && !p.newGroup {
			return err
		}
		if p.newGroup || slices.Equal(there.Rules, rules) {
			p.group = &g
			return nil
		}
	}
	return cli.Errorf(cli.Conflict, "security groups %s and %s exist with other rules; give --security-group, or another name with --as%s", base, g.Name, unchanged)
}

var errNotProxmox = cli.Errorf(cli.Usage, "--firewall and --cluster-firewall are for a container of Proxmox; leave them out")

// joinGroup comes after the rehearsal, for which the group need not exist.
func (m *Importer) joinGroup(ctx context.Context, p *plan, node string) error {
	if p.group == nil {
		return nil
	}
	p.spec.Net.SecurityGroups = []string{p.group.Name}
	n, err := m.Client.Node(ctx, node)
	if err != nil {
		return err
	}
	if why := p.spec.UnsupportedBy(n.Info.Features); why != "" {
		return cli.Errorf(cli.Conflict, "node %s: %s; upgrade it, choose another with --on, or give --security-group none%s", node, why, unchanged)
	}
	m.Warn("its firewall becomes the security group %s, which allows: %s", p.group.Name, strings.Join(append(p.group.Rules, "answers"), "; "))
	return nil
}

// withGroup runs bring when the container's group exists, and removes a new one after a failure.
func (m *Importer) withGroup(ctx context.Context, p plan, bring func() error) error {
	if !p.newGroup {
		return bring()
	}
	if _, err := m.Client.CreateSecurityGroup(client.WithKey(ctx, rand.Text()), *p.group); err != nil {
		return err
	}
	err := bring()
	if err != nil {
		ctx, cancel := context.WithTimeout(client.WithKey(context.WithoutCancel(ctx), rand.Text()), time.Minute)
		defer cancel()
		if failure := m.Client.RemoveSecurityGroup(ctx, p.group.Name); failure != nil {
			m.Warn("security group %s remains: %v", p.group.Name, failure)
		}
	}
	return err
}

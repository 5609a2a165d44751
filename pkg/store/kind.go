package store

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Keys are "kind/id", values are JSON:
//
//	container/CTID     cluster.Container
//	node/NAME          cluster.Node
//	migration/ID       cluster.Migration
//	template/NAME      cluster.Template
//	operation/KEY      cluster.Operation
//	master/ID          cluster.Master      ID is that of the raft server
//	user/NAME          cluster.User
//	authority/ID       cluster.Authority
//	token/ID           cluster.Token
//	revocation/KIND/NAME  cluster.Revocation
//	keyring/gossip     cluster.Keyring
//	counter/NAME       Counter
//	gone/CTID          cluster.Gone        what is remembered of a destroyed container
//	plan/ID            cluster.Plan        of rebalancing
//	setting/NAME       cluster.Setting
//	batch/ID           cluster.Batch
//	maintenance/ID     cluster.Maintenance
//	rolling/ID         cluster.Rolling
//	network/NAME       cluster.NetworkDef
//	repository/NAME    cluster.Repository
//	expiry/ID          cluster.Expiry
//	backups/ID         cluster.BackupPolicy
//	notify/NAME        cluster.NotifyTarget
//	delivery/ID        cluster.Delivery
//	meta/cluster       Meta                with the number of the format of all this
//	guard/KIND         {}                  its revision is that of the last write to any record of the kind
//
// A kind that this binary does not know is left alone.
const (
	guardKind  = "guard"
	metaKind   = "meta"
	metaKey    = metaKind + "/cluster"
	guardValue = "{}"
)

// MetaKey is the key of the [Meta] record.
const MetaKey = metaKey

// Meta is the record of the cluster itself.
type Meta struct {
	ClusterID string    `json:"cluster_id"` // 32 hex digits, made when the first leader founded the cluster
	Format    int       `json:"format"`     // of the records; see [Format]. Its name and meaning are for ever
	Created   time.Time `json:"created"`

	// TermBase is added to the terms of the log: agents remember the highest term that they obeyed, and the log that the state was
	// moved to or restored into counts from its own beginning.
	TermBase uint64 `json:"term_base,omitempty"`

	HA cluster.HASettings `json:"ha,omitzero"`
}

// Counter is a number that only grows, for ids that must never be used twice. See [Tx.Next].
type Counter struct {
	Name  string `json:"name"`
	Value uint64 `json:"value"`
}

// kind is what the store must know of one type of record.
type kind[T any] struct {
	name  string
	id    func(*T) string
	clone func(T) T // deep: what is handed out shares nothing with the snapshot that a reader could change
}

// decoders has every kind, by its name.
var decoders = map[string]decoder{}

// newKind declares a kind, so that snapshots hold its records.
func newKind[T any](name string, id func(*T) string, clone func(T) T) kind[T] {
	k := kind[T]{name, id, clone}
	decoders[name] = func(id string, kv KV) (*row[any], error) { return decode(&k, id, kv) }
	return k
}

var (
	containerKind  = newKind("container", func(c *cluster.Container) string { return c.CTID }, cloneContainer)
	nodeKind       = newKind("node", func(n *cluster.Node) string { return n.Name }, cloneNode)
	migrationKind  = newKind("migration", func(m *cluster.Migration) string { return m.ID }, cloneMigration)
	templateKind   = newKind("template", func(t *cluster.Template) string { return t.Name }, cloneTemplate)
	operationKind  = newKind("operation", func(o *cluster.Operation) string { return o.Key }, same[cluster.Operation])
	masterKind     = newKind("master", func(m *cluster.Master) string { return m.ID }, same[cluster.Master])
	goneKind       = newKind("gone", func(g *cluster.Gone) string { return g.CTID }, same[cluster.Gone])
	userKind       = newKind("user", func(u *cluster.User) string { return u.Name }, cloneUser)
	authorityKind  = newKind("authority", func(a *cluster.Authority) string { return a.ID }, cloneAuthority)
	tokenKind      = newKind("token", func(t *cluster.Token) string { return t.ID }, same[cluster.Token])
	revocationKind = newKind("revocation", func(r *cluster.Revocation) string { return cluster.RevocationID(r.Kind, r.Name) }, same[cluster.Revocation])
	keyringKind    = newKind("keyring", func(k *cluster.Keyring) string { return k.ID }, cloneKeyring)
	counterKind    = newKind("counter", func(c *Counter) string { return c.Name }, same[Counter])
	planKind       = newKind("plan", func(p *cluster.Plan) string { return p.ID }, clonePlan)
	batchKind      = newKind("batch", func(b *cluster.Batch) string { return b.ID }, cloneBatch)
	settingKind    = newKind("setting", func(s *cluster.Setting) string { return s.Name }, cloneSetting)

	networkKind     = newKind("network", func(n *cluster.NetworkDef) string { return n.Name }, cluster.NetworkDef.Clone)
	maintenanceKind = newKind("maintenance", func(j *cluster.Maintenance) string { return j.ID }, cluster.Maintenance.Clone)
	rollingKind     = newKind("rolling", func(j *cluster.Rolling) string { return j.ID }, cluster.Rolling.Clone)
	repositoryKind  = newKind("repository", func(r *cluster.Repository) string { return r.Name }, cluster.Repository.Clone)
	expiryKind      = newKind("expiry", (*cluster.Expiry).ID, same[cluster.Expiry])
	backupsKind     = newKind("backups", (*cluster.BackupPolicy).ID, cluster.BackupPolicy.Clone)
	notifyKind      = newKind("notify", func(t *cluster.NotifyTarget) string { return t.Name }, cluster.NotifyTarget.Clone)
	deliveryKind    = newKind("delivery", (*cluster.Delivery).ID, same[cluster.Delivery])
)

// keyOf is the key of a kind's record with id.
func keyOf(kind, id string) string { return kind + "/" + id }

// guardOf is the key whose revision moves with every write to a kind.
func guardOf(kind string) string { return guardKind + "/" + kind }

func decode[T any](k *kind[T], id string, kv KV) (*row[any], error) {
	r := &struct { // side by side in memory, for scans
		head   row[any]
		record T
	}{}
	if err := json.Unmarshal(kv.Value, &r.record); err != nil {
		return nil, fmt.Errorf("decode %s: %w", keyOf(k.name, id), err)
	}
	if got := k.id(&r.record); got != id {
		return nil, fmt.Errorf("decode %s: the record says that its id is %q", keyOf(k.name, id), got)
	}
	r.head = row[any]{id, kv.Rev, &r.record}
	return &r.head, nil
}

// MasterAddr reads the API address out of the stored value of a cluster.Master, for a [Log] that tells where the leader is.
func MasterAddr(value []byte) (string, bool) {
	var m cluster.Master
	if json.Unmarshal(value, &m) != nil {
		return "", false
	}
	return m.APIAddr, m.APIAddr != ""
}

// MasterKey is the key of the cluster.Master record of the raft server id.
func MasterKey(id string) string { return keyOf(masterKind.name, id) }

// splitKey takes a key apart; an id may contain slashes, a kind may not.
func splitKey(key string) (kind, id string) {
	kind, id, _ = strings.Cut(key, "/")
	return kind, id
}

func same[T any](v T) T { return v }

func cloneValue[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}

func cloneSetting(s cluster.Setting) cluster.Setting {
	if s.Placement = cloneValue(s.Placement); s.Placement != nil {
		s.Placement.Relax = slices.Clone(s.Placement.Relax)
	}
	if s.SecurityGroup != nil {
		s.SecurityGroup = new(s.SecurityGroup.Clone())
	}
	return s
}

func cloneContainer(c cluster.Container) cluster.Container {
	c.Spec.Net = c.Spec.Net.Clone()
	c.Spec.Init, c.Spec.Tags = slices.Clone(c.Spec.Init), slices.Clone(c.Spec.Tags)
	c.Spec.Entrypoint, c.Spec.Command, c.Spec.Env = slices.Clone(c.Spec.Entrypoint), slices.Clone(c.Spec.Command), slices.Clone(c.Spec.Env)
	c.Image, c.Task.Rebuild = c.Image.Clone(), c.Task.Rebuild.Clone()
	c.Backups.Exclude, c.Task.Exclude = c.Backups.Exclude.Clone(), c.Task.Exclude.Clone()
	c.Directories = slices.Clone(c.Directories)
	c.Task.Ports = c.Task.Ports.Clone()
	c.LastRestore, c.Displaced = cloneValue(c.LastRestore), cloneValue(c.Displaced)
	for _, t := range []*cluster.Task{c.LastRestore, c.Displaced} {
		if t != nil {
			t.Exclude, t.Volume, t.Ports, t.Rebuild = t.Exclude.Clone(), cloneValue(t.Volume), t.Ports.Clone(), t.Rebuild.Clone()
		}
	}
	c.Spec.IOPrio, c.DiskBefore, c.Counters = cloneValue(c.Spec.IOPrio), cloneValue(c.DiskBefore), cloneValue(c.Counters)
	c.Spec.Rules = c.Spec.Rules.Clone()
	c.Failover.Tried, c.Failover.Relaxed = slices.Clone(c.Failover.Tried), slices.Clone(c.Failover.Relaxed)
	c.Kept, c.Given = slices.Clone(c.Kept), slices.Clone(c.Given)
	c.Snapshots = slices.Clone(c.Snapshots)
	for i := range c.Snapshots {
		c.Snapshots[i].Volumes = slices.Clone(c.Snapshots[i].Volumes)
	}
	c.Suspended.Volumes, c.Task.Volume = slices.Clone(c.Suspended.Volumes), cloneValue(c.Task.Volume)
	c.Spec = c.Spec.WithAttachments(c.Spec.Attachments().Clone())
	if a := c.AttachmentsBefore; a != nil {
		c.AttachmentsBefore = new(a.Clone())
	}
	return c
}

func cloneTemplate(t cluster.Template) cluster.Template {
	t.Image = t.Image.Clone()
	return t
}

func cloneNode(n cluster.Node) cluster.Node {
	n.Labels = maps.Clone(n.Labels)
	n.Maintenance.Evacuations = slices.Clone(n.Maintenance.Evacuations)
	n.Info.Features.CPUFlags = slices.Clone(n.Info.Features.CPUFlags)
	n.Info.Features.CPUID = maps.Clone(n.Info.Features.CPUID)
	n.Info.Features.Transfer = slices.Clone(n.Info.Features.Transfer)
	n.Info.Certificate.Trusts = slices.Clone(n.Info.Certificate.Trusts)
	n.Info.Net = n.Info.Net.Clone()
	n.Info.Repositories = slices.Clone(n.Info.Repositories)
	n.Info.Paths = slices.Clone(n.Info.Paths)
	n.Info.Storage = slices.Clone(n.Info.Storage)
	return n
}

func cloneUser(u cluster.User) cluster.User {
	u.Certificates, u.Tokens = slices.Clone(u.Certificates), slices.Clone(u.Tokens)
	return u
}

func cloneAuthority(a cluster.Authority) cluster.Authority {
	a.Sealed = slices.Clone(a.Sealed)
	return a
}

func cloneKeyring(k cluster.Keyring) cluster.Keyring {
	k.Keys = slices.Clone(k.Keys)
	for i := range k.Keys {
		k.Keys[i].Secret = slices.Clone(k.Keys[i].Secret)
	}
	return k
}

func cloneMigration(m cluster.Migration) cluster.Migration {
	m.From.Stages = slices.Clone(m.From.Stages)
	m.To.Stages = slices.Clone(m.To.Stages)
	m.Storage = cloneValue(m.Storage)
	m.Twins = cloneValue(m.Twins)
	m.Predicted.Ways = slices.Clone(m.Predicted.Ways)
	if p := m.Stats.PreCopy; p != nil {
		m.Stats.PreCopy = &cluster.PreCopy{Rounds: slices.Clone(p.Rounds)}
	}
	return m
}

func clonePlan(p cluster.Plan) cluster.Plan {
	p.Steps, p.Nodes = slices.Clone(p.Steps), slices.Clone(p.Nodes)
	p.Warnings, p.WarningDiagnostics = slices.Clone(p.Warnings), slices.Clone(p.WarningDiagnostics)
	return p
}

func cloneBatch(b cluster.Batch) cluster.Batch {
	b.Spec, b.Pending = cloneContainer(cluster.Container{Spec: b.Spec}).Spec, slices.Clone(b.Pending)
	b.Items, b.Warnings, b.WarningDiagnostics = slices.Clone(b.Items), slices.Clone(b.Warnings), slices.Clone(b.WarningDiagnostics)
	for i := range b.Items {
		if s := cloneValue(b.Items[i].Recovery); s != nil {
			s.Warnings, s.WarningDiagnostics, b.Items[i].Recovery = slices.Clone(s.Warnings), slices.Clone(s.WarningDiagnostics), s
		}
	}
	return b
}

package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The masters have no repository's password, so they ask a node that has it.

const (
	repositoryPatience = 2 * time.Minute // for one node's answer
	maxRepositoryTries = 3               // nodes
	maxListedBytes     = 3 << 20
)

// askRepository calls ask with online nodes that know a repository, the preferred one first, until it succeeds.
func (s *Server) askRepository(ctx context.Context, st *store.State, repository, preferred string, ask func(context.Context, vzpb.NodeClient) error) error {
	if err := cmp.Or(cluster.ValidateRepository(repository), record.RequireFormat(st, cluster.Format5, "reading a repository")); err != nil {
		return rpcerr.ToStatus(err)
	}
	nodes := slices.Collect(st.Nodes().Where(func(n *cluster.Node) bool { return n.State == cluster.NodeOnline && n.KnowsRepository(repository) }))
	if len(nodes) == 0 {
		return rpcerr.Refuse("repository %s: no upgraded node that is online knows it; check the name, and that nodes have restic and %[1]s.env", repository)
	}
	if i := slices.IndexFunc(nodes, func(n cluster.Node) bool { return n.Name == preferred }); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	var first error
	for _, n := range nodes[:min(len(nodes), maxRepositoryTries)] {
		ctx, cancel := context.WithTimeout(ctx, repositoryPatience)
		_, err := askNode(ctx, s, n, func(agent vzpb.NodeClient) (any, error) { return nil, ask(ctx, agent) })
		if cancel(); err == nil {
			return nil
		}
		first = cmp.Or(first, rpcerr.Refuse("repository %s: node %s cannot read it: %s", repository, n.Name, record.ClipText(status.Convert(err).Message())))
	}
	return first
}

// listRepository lists a repository's backups with these CTIDs or names, or all of them.
func (s *Server) listRepository(ctx context.Context, st *store.State, repository, preferred string, names ...string) (all []cluster.StoredBackup, err error) {
	req := &vzpb.NodeBackupsRequest{Repository: repository, Names: slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == "" })}
	err = s.askRepository(ctx, st, repository, preferred, func(ctx context.Context, agent vzpb.NodeClient) error {
		in, err := agent.ListStoredBackups(ctx, req)
		if err != nil {
			return err
		}
		for got := []cluster.StoredBackup(nil); ; {
			m, err := in.Recv()
			if err == io.EOF {
				all = got
				return nil
			}
			var b cluster.StoredBackup
			if err := cmp.Or(err, json.Unmarshal(m.GetJson(), &b)); err != nil {
				return err
			}
			b.Repository = repository
			got = append(got, b)
		}
	})
	return all, err
}

// knownRepositories lists those that any node has reported.
func knownRepositories(st *store.State) (names []string) {
	for n := range st.Nodes().All() {
		names = append(names, n.Info.Repositories...)
	}
	return sortedSet(names)
}

// matchingBackups answers a query for one repository.
func (s *Server) matchingBackups(ctx context.Context, st *store.State, repository string, q *vzpb.BackupQuery) ([]cluster.StoredBackup, error) {
	at, err := time.Parse(time.RFC3339, q.At)
	if err != nil && q.At != "" {
		return nil, rpcerr.Invalid("at", q.At, "not a time in RFC 3339", "for example 2026-03-01T12:00:00Z")
	}
	if err := cluster.ValidateBackupID(q.Id); err != nil && q.Id != "" {
		return nil, rpcerr.ToStatus(err)
	}
	var c cluster.Container
	if q.Name != "" {
		c, _ = st.FindContainer(q.Name)
	}
	all, err := s.listRepository(ctx, st, repository, c.Node, q.Name, c.CTID, c.LastBackup.CTID)
	return slices.DeleteFunc(all, func(b cluster.StoredBackup) bool {
		named := q.Name == "" || b.Name == q.Name || b.CTID == q.Name || b.Of(c)
		return !named || q.At != "" && b.Taken.After(at) || !strings.HasPrefix(b.ID, q.Id)
	}), err
}

// ListBackups implements the Cluster service.
func (s *Server) ListBackups(ctx context.Context, q *vzpb.BackupQuery) (*vzpb.ListBackupsResponse, error) {
	st, _, err := s.fresh(ctx)
	if err := cmp.Or(err, record.RequireFormat(s.store.View(), cluster.Format5, "listing backups")); err != nil {
		return nil, err
	}
	repositories := []string{q.Repository}
	if q.Repository == "" {
		repositories = knownRepositories(st)
	}
	out, all := &vzpb.ListBackupsResponse{}, []cluster.StoredBackup{}
	for _, name := range repositories {
		some, err := s.matchingBackups(ctx, st, name, q)
		if err != nil {
			if out.Warnings = append(out.Warnings, rpcerr.Message(err)); len(out.Warnings) == len(repositories) {
				return nil, err
			}
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, cluster.NewestBackupFirst)
	n := len(all)
	for out.Json, err = record.Encode(all); len(out.Json) > maxListedBytes; out.Json, err = record.Encode(all[:n]) {
		n /= 2
	}
	if n < len(all) {
		out.Warnings = append(out.Warnings, fmt.Sprintf("only the newest %d of %d backups are listed; name a container or a time", n, len(all)))
	}
	return out, err
}

// chooseBackup returns the newest backup that matches. CTIDs and names are used again, also by other clusters: for a container that
// exists, only an ID selects another's backup.
func (s *Server) chooseBackup(ctx context.Context, st *store.State, q *vzpb.BackupQuery) (b cluster.StoredBackup, err error) {
	if q.Name == "" {
		return b, rpcerr.Invalid("name", "", "missing", "give the container's CTID or name")
	}
	all, err := s.matchingBackups(ctx, st, q.Repository, q)
	if err != nil {
		return b, err
	}
	if len(all) == 0 {
		return b, rpcerr.NotFound("repository %s has no such backup of %.80q; %s shows what it has", q.Repository, q.Name, diag.Do("backup list"))
	}
	slices.SortFunc(all, cluster.NewestBackupFirst)
	b = all[0]
	const advice = "choose one from 'backup list %[1]s' with --id"
	if c, exists := st.FindContainer(q.Name); exists && q.Id == "" {
		i := slices.IndexFunc(all, func(b cluster.StoredBackup) bool { return b.Of(c) })
		if i < 0 {
			return b, rpcerr.Refuse("container %s: the backups that match are of an earlier container, or of another cluster's; "+advice, q.Name)
		}
		return all[i], nil
	}
	if slices.ContainsFunc(all, func(o cluster.StoredBackup) bool { return !o.Created.Equal(b.Created) }) {
		return b, rpcerr.Refuse("there are backups of several containers that were called %s; "+advice, q.Name)
	}
	return b, nil
}

// describeBackup is chooseBackup with the name and the parameters from the archive.
func (s *Server) describeBackup(ctx context.Context, st *store.State, q *vzpb.BackupQuery) (cluster.StoredBackup, error) {
	b, err := s.chooseBackup(ctx, st, q)
	if err != nil {
		return b, err
	}
	c, _ := st.FindContainer(q.Name)
	if err := s.openStored(ctx, st, c.Node, &b); err != nil {
		return b, err
	}
	return b, hostRoot(ctx, b.CTID, b.Spec.Privileged)
}

// GetBackup implements the Cluster service.
func (s *Server) GetBackup(ctx context.Context, q *vzpb.BackupQuery) (*vzpb.BackupResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	b, err := s.describeBackup(ctx, st, q)
	if err != nil {
		return nil, err
	}
	return withJSON(&vzpb.BackupResponse{}, b)
}

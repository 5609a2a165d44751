package api

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// templateSearch is how long the nodes have to confirm that templates are missing.
const templateSearch = 5 * time.Second

// missingTemplate returns a finding if it is certain that no node has a template. A report may be older than its import, so the nodes are asked too.
func (s *Server) missingTemplate(ctx context.Context, st *store.State, seen session.Snapshot, t cluster.Template) (f cluster.Finding, missing bool) {
	for n := range st.Nodes().All() {
		if r := seen.Nodes[n.Name]; r == nil || r.Templates[t.Digest] || !n.State.Reporting() || n.Info.Features.Format < cluster.Format6 {
			return f, false
		}
	}
	raw, err := record.Encode(cluster.Container{CTID: fmt.Sprint(cluster.MaxCTID), Digest: t.Digest})
	if err != nil || st.Nodes().Len() == 0 {
		return f, false
	}
	for n := range st.Nodes().All() {
		_, err := askNode(ctx, s, n, func(agent vzpb.NodeClient) (*vzpb.CheckStartResponse, error) {
			return agent.CheckStart(ctx, &vzpb.CheckStartRequest{ContainerJson: raw, Part: vzpb.CheckStartRequest_APPLICATION})
		})
		if status.Code(err) != codes.NotFound {
			return f, false
		}
	}
	return cluster.Finding{Code: "template-missing", Severity: cluster.Problem, Object: "template " + t.Name,
		Text: "no node has its files", Do: "import the same archive again, or 'template remove' it and make it anew"}.Diagnosed(), true
}

// templateFindings names the templates that no node has.
func (s *Server) templateFindings(ctx context.Context, st *store.State, seen session.Snapshot) (all []cluster.Finding) {
	ctx, cancel := context.WithTimeout(ctx, templateSearch)
	defer cancel()
	for t := range st.Templates().All() {
		if f, missing := s.missingTemplate(ctx, st, seen, t); missing {
			all = append(all, f)
		}
	}
	return all
}

// refuseMissingTemplate refuses an operation that would wait for ever for a template.
func (s *Server) refuseMissingTemplate(ctx context.Context, key, name string) error {
	st, term := s.store.View(), s.term.Load()
	t, known := st.Templates().Get(name)
	if _, replay := st.Operations().Get(key); !known || replay || term == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, templateSearch)
	defer cancel()
	seen, _ := term.Registry.Snapshot()
	if f, missing := s.missingTemplate(ctx, st, seen, t); missing {
		return diag.With(f.Diagnostic, rpcerr.Refuse("%s: %s; %s", f.Object, f.Text, f.Do))
	}
	return nil
}

package api

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/blake3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maxTemplate is the largest template that nodes take, in bytes.
const maxTemplate = 16 << 30

// maxTemplates stays below what a node may report.
const maxTemplates = 1000

// ImportTemplate implements the Cluster service. The content goes through this master to one node, which checks it and keeps it; other
// nodes fetch it from there. The master hashes what passes and believes only a digest that both have found.
func (s *Server) ImportTemplate(stream grpc.ClientStreamingServer[vzpb.ImportTemplateRequest, vzpb.TemplateResponse]) error {
	ctx := stream.Context()
	first, err := stream.Recv()
	if err != nil {
		return rpcerr.ToStatus(err)
	}
	h := first.GetHeader()
	if h == nil {
		return rpcerr.Invalid("template", "", "the first message is not the header", "send name and size first")
	}
	if err := errors.Join(cluster.ValidateOpKey(h.OpKey), cluster.ValidateTemplateName(h.Name)); err != nil {
		return rpcerr.ToStatus(err)
	}
	if h.Size == 0 || h.Size > maxTemplate {
		return rpcerr.Invalid("template", h.Name, fmt.Sprintf("a size of %d bytes", h.Size), "import a tar of 1 byte to 16 GiB")
	}
	image, err := decodeImage(h.ImageJson)
	if err != nil {
		return err
	}
	importer := cluster.RoleOperator
	if auth.Require(ctx, cluster.RoleAdmin, "this template is being imported as an admin's") == nil {
		importer = cluster.RoleAdmin
	}
	node, err := s.templateNode(ctx)
	if err != nil {
		return err
	}
	kept, err := s.relayTemplate(ctx, node, h, stream)
	if err != nil {
		return err
	}
	digest := kept.Digest
	hash := requestHash(&vzpb.ImportTemplateRequest_Header{Name: h.Name, Size: h.Size}) + digest // as a released master has it
	st, name, _, err := s.mutateHash(ctx, s.store.Update, "ImportTemplate", h.OpKey, hash, func(tx *store.Tx, now time.Time) (string, error) {
		old, ok := tx.Templates().Get(h.Name)
		role := importer
		if err := record.RequireFormat(tx.State(), cluster.Format5, "an operator's template"); err != nil && role != cluster.RoleAdmin && !ok {
			return "", err // it would pass for an admin's
		} else if err != nil {
			role = ""
		}
		image := image
		if tx.State().FormatInForce() < cluster.Format6 {
			image = nil
		}
		switch {
		case ok && old.Digest == digest && old.Image != nil && image != nil && old.Image.ID != image.ID:
			return "", status.Errorf(codes.AlreadyExists, "template %s exists with the same files, but another configuration of its image; choose another name, or 'template remove' it", h.Name)
		case ok && old.Digest != digest:
			return "", status.Errorf(codes.AlreadyExists, "template %s exists with other content (%.12s, now %.12s); choose another name, or 'template remove' it", h.Name, old.Digest, digest)
		case !ok && tx.State().Templates().Len() >= maxTemplates:
			return "", rpcerr.Refuse("the cluster has %d templates, which is the limit; remove one with 'template remove'", maxTemplates)
		case !ok:
			t := cluster.Template{Name: h.Name, Digest: digest, Size: h.Size, Created: now, Importer: role, Image: image}
			if tx.State().FormatInForce() >= cluster.Format6 {
				t.FileBytes = kept.FileBytes
			}
			tx.Templates().Put(t)
		case role == cluster.RoleAdmin:
			if image != nil || old.Importer == cluster.RoleOperator { // the admin vouches only for what has come now
				old.Image = image
			}
			old.Importer = role
			tx.Templates().Put(old)
		case image != nil && old.Image == nil && old.Importer == cluster.RoleOperator: // an admin's may become a privileged container
			old.Image = image
			tx.Templates().Put(old)
		}
		return h.Name, nil
	})
	if err != nil {
		return err
	}
	t, _ := st.Templates().Get(name)
	b, err := record.Encode(t)
	if err != nil {
		return err
	}
	return stream.SendAndClose(&vzpb.TemplateResponse{Json: b})
}

// decodeImage reads the configuration that came with a template; nil if there is none.
func decodeImage(b []byte) (*cluster.Image, error) {
	if len(b) == 0 {
		return nil, nil
	}
	var image cluster.Image
	if err := decodeStrictly(b, &image); err != nil {
		return nil, rpcerr.Invalid("image", "", "not an image's configuration: "+err.Error(), "send cluster.Image as JSON")
	}
	return &image, rpcerr.ToStatus(image.Validate())
}

// templateNode chooses among the nodes that were heard last, since it must answer, the one with the most room beside its reservations.
func (s *Server) templateNode(ctx context.Context) (cluster.Node, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return cluster.Node{}, err
	}
	online := slices.Collect(st.Nodes().Where(func(n *cluster.Node) bool {
		return n.State == cluster.NodeOnline && seen.Nodes[n.Name] != nil && n.Info.Address != ""
	}))
	if len(online) == 0 {
		return cluster.Node{}, status.Error(codes.Unavailable, "no node is online that could keep the template; 'node list' shows the nodes")
	}
	last := slices.MaxFunc(online, func(a, b cluster.Node) int { return seen.Nodes[a.Name].At.Compare(seen.Nodes[b.Name].At) })
	sums := summarizeNodes(st)
	spare := func(n cluster.Node) int64 {
		report, reserved := seen.Nodes[n.Name], sums[n.Name].Reserved.DiskBytes
		if bytes, known := placement.Spare(report, reserved); known {
			return int64(bytes)
		}
		return int64(report.Host.DiskFree) - int64(reserved)
	}
	const ample = 4 * maxTemplate // for the largest template and its trial
	best := last
	for _, n := range online {
		if seen.Nodes[last.Name].At.Sub(seen.Nodes[n.Name].At) <= s.cfg.Leases.Period && spare(best) < ample && spare(n) > spare(best) {
			best = n
		}
	}
	return best, nil
}

// relayTemplate sends the content on to a node and returns its answer, whose digest both sides have found.
func (s *Server) relayTemplate(ctx context.Context, n cluster.Node, h *vzpb.ImportTemplateRequest_Header, in grpc.ClientStreamingServer[vzpb.ImportTemplateRequest, vzpb.TemplateResponse]) (*vzpb.PutTemplateResponse, error) {
	conn, err := s.peers.Conns.Get(peers.NodeAt(n))
	if err != nil {
		return nil, unreachable(n, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, err := vzpb.NewNodeClient(conn).PutTemplate(ctx)
	if err != nil {
		return nil, unreachable(n, err)
	}
	// A node that refuses has closed its side: what it says comes with CloseAndRecv, a failed Send says nothing.
	answer := func() error {
		if _, err := out.CloseAndRecv(); err != nil {
			return unreachable(n, err)
		}
		return status.Errorf(codes.Internal, "node %s stopped taking the template without a reason", n.Name)
	}
	if err := out.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: h}}); err != nil {
		return nil, answer()
	}
	sum, size := blake3.New(), uint64(0)
	err = drain(in.Recv, rpcerr.ToStatus, func(part *vzpb.ImportTemplateRequest) error {
		data := part.GetData()
		if size += uint64(len(data)); size > h.Size {
			return rpcerr.Invalid("template", h.Name, "more content than the size in its header", "import it again")
		}
		_, _ = sum.Write(data)
		if err := out.Send(part); err != nil {
			return answer()
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if size != h.Size {
		return nil, rpcerr.Invalid("template", h.Name, fmt.Sprintf("%d bytes instead of the %d in its header", size, h.Size), "import it again")
	}
	got, err := out.CloseAndRecv()
	if err != nil {
		return nil, unreachable(n, err)
	}
	if digest := hex.EncodeToString(sum.Sum(nil)); got.Digest != digest || got.Size != size {
		return nil, status.Errorf(codes.DataLoss, "node %s stored other content (%.12s) than was sent (%.12s); import it again", n.Name, got.Digest, digest)
	}
	return got, nil
}

// unreachable turns the failure of a call to a node into what the client gets: the node's own answer, or that there was none.
func unreachable(n cluster.Node, err error) error {
	st, ok := status.FromError(err)
	if !ok || st.Code() == codes.Unavailable {
		return status.Errorf(codes.Unavailable, "node %s (%s) can't be reached: %v", n.Name, n.Info.Address, st.Message())
	}
	return diag.With(diag.Of(err), status.Errorf(st.Code(), "node %s: %s", n.Name, st.Message()))
}

// RemoveTemplate implements the Cluster service. It takes the reservation path, so that no container is placed meanwhile.
func (s *Server) RemoveTemplate(ctx context.Context, r *vzpb.RemoveTemplateRequest) (*vzpb.RemoveTemplateResponse, error) {
	_, _, _, err := s.reserve(ctx, "RemoveTemplate", r, func(_ *Term, tx *placement.Txn, _ time.Time) (string, error) {
		t, ok := tx.Templates().Get(r.Name)
		if !ok {
			return "", rpcerr.NotFound("template %q: unknown; %s shows the templates", cluster.Ref{Kind: "template", Name: r.Name}, diag.Do("template list"))
		}
		for c := range tx.State().Containers().All() {
			if c.Awaits().Template == t.Name {
				return "", rpcerr.Refuse("template %s: container %s is being created or rebuilt from it; wait for that, or destroy the container", t.Name, record.Label(c))
			}
		}
		for b := range tx.State().Batches().All() {
			if b.State == cluster.JobRunning && b.Spec.Template == t.Name {
				return "", rpcerr.Refuse("template %s: a batch is being created from it; see %s, and wait for it or cancel it", t.Name, diag.Do("job list"))
			}
		}
		tx.Templates().Delete(t.Name)
		return t.Name, nil
	})
	return &vzpb.RemoveTemplateResponse{}, err
}

// ListTemplates implements the Cluster service.
func (s *Server) ListTemplates(ctx context.Context, _ *vzpb.ListTemplatesRequest) (*vzpb.ListTemplatesResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	list, err := eachWithJSON[vzpb.TemplateResponse](slices.Collect(st.Templates().Values()))
	return &vzpb.ListTemplatesResponse{Templates: list}, err
}

package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// sendSnapshots copies a container's snapshots to the target of its migration. They cannot change meanwhile: the migration locks the container.
func (a *Agent) sendSnapshots(ctx context.Context, c cluster.Container, as migrate.Assignment, sent func(bytes int)) error {
	names := a.movingArchives(c)
	if len(names) == 0 {
		return nil
	}
	conn, err := a.cfg.Dial(as.Peer, a.cfg.Identity.Client(identity.ServerName(identity.Node, as.Migration.Target)))
	if err != nil {
		return err
	}
	defer conn.Close()
	limiter := rootcopy.NewLimiter(as.Migration.BWLimit)
	for _, name := range names {
		content, size, err := a.openArchive(c, name)
		if err != nil {
			return err
		}
		h := &vzpb.PutSnapshotRequest_Header{Migration: as.Migration.ID, File: name, Size: uint64(size)}
		err = putSnapshot(ctx, vzpb.NewNodeClient(conn), h, content, func(n int) error {
			sent(n)
			return limiter.Take(ctx, n)
		})
		content.Close()
		switch status.Code(err) {
		case codes.OK, codes.AlreadyExists:
		case codes.Unavailable:
			return fmt.Errorf("%w: %w", rootcopy.ErrBroken, err)
		default:
			return fmt.Errorf("copy its snapshots to %s: %s", as.Migration.Target, status.Convert(err).Message())
		}
	}
	return nil
}

// movingArchives lists what a migration of c has to copy. On shared storage they lie beside the root, and hold the volumes wherever those are.
func (a *Agent) movingArchives(c cluster.Container) []string {
	if a.rt.tasks == nil || c.Spec.Storage != "" {
		return nil
	}
	return c.SnapshotFiles()
}

// openArchive says what to do about one that is missing on the source.
func (a *Agent) openArchive(c cluster.Container, name string) (io.ReadCloser, int64, error) {
	content, size, err := a.rt.tasks.OpenSnapshotFile(c, name)
	if !errors.Is(err, fs.ErrNotExist) {
		return content, size, err
	}
	what, discard := "its saved memory", "stop --force "+c.CTID
	for _, s := range c.Snapshots {
		if name == cluster.RootFile(s.ID) || name == cluster.MemoryFile(s.ID) {
			what, discard = "its snapshot "+s.Name, "snapshot delete "+c.CTID+" "+s.Name
		}
	}
	return nil, 0, fmt.Errorf("%s is missing on node %s; mount the disk that has it, or give it up with '%s'", what, c.Node, discard)
}

// checkArrived refuses the files of a container whose archives have not come first: earlier agents skip those that they lack.
func (a *Agent) checkArrived(c cluster.Container) error {
	for _, name := range a.movingArchives(c) {
		content, _, err := a.openArchive(c, name)
		if err != nil {
			return err
		}
		content.Close()
	}
	return nil
}

func putSnapshot(ctx context.Context, to vzpb.NodeClient, h *vzpb.PutSnapshotRequest_Header, content io.Reader, pace func(bytes int) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	out, err := to.PutSnapshot(ctx)
	if err != nil {
		return err
	}
	next := &vzpb.PutSnapshotRequest{Part: &vzpb.PutSnapshotRequest_Header_{Header: h}}
	for out.Send(next) == nil { // else CloseAndRecv says why
		buf := make([]byte, chunk)
		n, err := io.ReadFull(content, buf)
		if err == io.EOF {
			break
		}
		if err == io.ErrUnexpectedEOF { // the last part
			err = nil
		}
		if err := errors.Join(err, pace(n)); err != nil {
			return err
		}
		next = &vzpb.PutSnapshotRequest{Part: &vzpb.PutSnapshotRequest_Data{Data: buf[:n]}}
	}
	_, err = out.CloseAndRecv()
	return err
}

// PutSnapshot implements the Node service.
func (s *server) PutSnapshot(stream grpc.ClientStreamingServer[vzpb.PutSnapshotRequest, vzpb.Written]) error {
	if s.a.rt.tasks == nil {
		return status.Error(codes.Unimplemented, "this runtime keeps no snapshots")
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	h := first.GetHeader()
	expected := func() (cluster.Container, bool) {
		s.a.mu.Lock()
		defer s.a.mu.Unlock()
		m := s.a.workers.migration(h.GetMigration())
		if m == nil || m.target == nil || !m.active() || m.target.Phase().Decided() {
			return cluster.Container{}, false
		}
		return m.begin.Attempt.Container, true
	}
	c, ok := expected()
	if !ok { // or not yet, after a restart
		return status.Errorf(codes.Unavailable, "node %s expects no migration %q", s.a.cfg.Name, h.GetMigration())
	}
	if p, ok := identity.FromContext(stream.Context()); !ok || p.Kind != identity.Node || p.Name != c.Node {
		return status.Errorf(codes.PermissionDenied, "migration %s does not come from %s", h.Migration, p)
	}
	if !slices.Contains(c.SnapshotFiles(), h.File) {
		return status.Errorf(codes.InvalidArgument, "container %s has no snapshot file %.80q", c.CTID, h.File)
	}
	in := &dataReader[*vzpb.PutSnapshotRequest]{recv: func() (*vzpb.PutSnapshotRequest, error) {
		m, err := stream.Recv()
		if _, ok := expected(); !ok {
			return nil, errStreamEnded
		}
		return m, err
	}}
	switch err := s.a.rt.tasks.PutSnapshotFile(c, h.File, in, int64(h.Size)); {
	case errors.Is(err, fs.ErrExist):
		return status.Error(codes.AlreadyExists, "it is here already")
	case err != nil:
		return status.Error(codes.Aborted, err.Error())
	}
	return stream.SendAndClose(&vzpb.Written{})
}

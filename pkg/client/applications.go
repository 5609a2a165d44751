package client

import (
	"context"
	"iter"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Rebuild makes a container's root anew from a template, and keeps its volumes, addresses and parameters. The empty name is that of its
// present template. Without force it fails if the root has files where its image keeps data.
func (c *Client) Rebuild(ctx context.Context, name, template string, force bool) (*ContainerOperation, error) {
	req := &vzpb.RebuildRequest{OpKey: Key(ctx), Name: name, Template: template, Force: force}
	return begin(ctx, c, vzpb.ClusterClient.RebuildContainer, req, "rebuild", c.awaitTask)
}

// UndoRebuild gives a container the root back that it had before its latest rebuild. Its volumes stay as they are. Without force it is
// refused for a suspended container, and fails if the root has files where its image keeps data.
func (c *Client) UndoRebuild(ctx context.Context, name string, force bool) (*ContainerOperation, error) {
	s, err := c.Container(ctx, name)
	if err != nil {
		return nil, err
	}
	if undo, _ := s.FindSnapshot(cluster.UndoSnapshot); !undo.RootOnly {
		return nil, clienterr.Errorf(NotFound, "container %s has no rebuild to undo: it was not rebuilt, or its snapshot %s was deleted", name, cluster.UndoSnapshot)
	}
	req := &vzpb.ContainerSnapshotRequest{OpKey: Key(ctx), Name: s.CTID, Snapshot: cluster.UndoSnapshot, Undo: !force}
	return begin(ctx, c, vzpb.ClusterClient.RestoreContainerSnapshot, req, "restore", c.awaitTask)
}

// LogPart is a piece of a container's output.
type LogPart struct {
	Data []byte
	Gap  bool // output may be missing before it
}

// Logs yields the last tail bytes of what a container has written to its console; with 0, as many as one call returns. With follow it goes on
// through restarts, moves and outages, until ctx ends or the container is gone. An error is the last item.
func (c *Client) Logs(ctx context.Context, name string, tail uint64, follow bool) iter.Seq2[LogPart, error] {
	return func(yield func(LogPart, error) bool) {
		req := &vzpb.ConsoleLogRequest{Name: name, MaxBytes: tail}
		if follow { // its name may change
			s, err := c.Container(ctx, name)
			if err != nil {
				yield(LogPart{}, err)
				return
			}
			req.Name = s.CTID
		}
		for {
			r, err := Query(ctx, c, vzpb.ClusterClient.ConsoleLog, req)
			switch {
			case err != nil && (req.After == "" || !Is(err, Unreachable)):
				yield(LogPart{}, err)
				return
			case err != nil:
			case follow && r.Cursor == "":
				yield(LogPart{}, clienterr.Errorf(Conflict, "container %s: its node or the masters are too old to follow its output; upgrade them", name))
				return
			case (len(r.Data) > 0 || r.Gap) && !yield(LogPart{r.Data, r.Gap}, nil), !follow:
				return
			default:
				req.After, req.MaxBytes = r.Cursor, 0
			}
			if wait.Sleep(ctx, pollPeriod) != nil {
				return
			}
		}
	}
}

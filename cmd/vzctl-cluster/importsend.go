package main

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// importFiles gives add the files of a container. accepted waits until the node has found nothing against it.
type importFiles func(ctx context.Context, add func(*fstree.Entry) error, accepted func() error) error

// errNotReceived ends a walk whose files the node has stopped taking.
var errNotReceived = cli.Errorf(cli.Conflict, "its node has ended the import")

// sendFiles creates a container from the entries that walk yields, which travel as a backup archive.
func (a *app) sendFiles(ctx context.Context, h *vzpb.RestoreBackupRequest_Header, m backup.Manifest, walk importFiles) (containerDoc, error) {
	r, w := io.Pipe()
	walked := make(chan error, 1)
	go func() {
		out, err := backup.NewWriter(w, m, true)
		if err == nil {
			err = walk(ctx, out.Tree(backup.RootTree).Add, func() error {
				if err := out.Flush(); err != nil {
					return err
				}
				return a.awaitAccepted(ctx, h)
			})
		}
		if err == nil {
			err = out.Finish()
		}
		if errors.Is(err, errNotReceived) {
			err = nil // the answer to the end of the stream says why
		}
		walked <- err
		w.CloseWithError(err)
	}()
	resp, err := a.sendBackup(ctx, h, r, 0)
	var first error
	select {
	case first = <-walked:
	default:
		r.Close()
		<-walked
	}
	if e, ok := errors.AsType[*cli.Error](first); ok && err != nil {
		return containerDoc{}, e
	}
	if err != nil {
		return containerDoc{}, err
	}
	return containerOf(resp)
}

// awaitAccepted waits for [backup.StageAccepted].
func (a *app) awaitAccepted(ctx context.Context, h *vzpb.RestoreBackupRequest_Header) error {
	const patience = 2 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	c, err := a.cluster()
	if err != nil {
		return err
	}
	for _, err = a.operation(ctx, h.OpKey); err != nil && cli.AsError(err).Code == cli.NotFound; _, err = a.operation(ctx, h.OpKey) {
		time.Sleep(100 * time.Millisecond) // the master has not stored the container yet
	}
	var d containerDoc
	if err == nil {
		d, err = a.container(ctx, h.Name)
	}
	if err == nil {
		open := func(ctx context.Context, stub vzpb.ClusterClient) (cli.Stream[*vzpb.TaskStatus], error) {
			return stub.WatchTask(ctx, &vzpb.WatchTaskRequest{Name: d.CTID, Task: d.Task.ID})
		}
		err = cli.Watch(ctx, c, a.window(mutateTimeout), open, func(s *vzpb.TaskStatus) (bool, error) {
			if len(s.GetContainersJson()) > 0 {
				return true, errNotReceived
			}
			return s.GetProgress().GetWhat() == backup.StageAccepted, nil
		})
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errNotReceived), cli.AsError(err).Code == cli.NotFound, d.CTID == "" && ctx.Err() != nil:
		return errNotReceived
	}
	return cli.Errorf(cli.Unreachable, "its node has not accepted the container within %v: %v", patience, err)
}

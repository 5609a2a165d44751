package task

import (
	"context"
	"encoding/json"
	"io"

	"github.com/vzcluster/vzcluster/internal/tarfile"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/capture"
)

type countingWriter struct {
	io.Writer
	n *uint64
}

func (w countingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	*w.n += uint64(n)
	return n, err
}

func (t *taskRun) backUp(ctx context.Context) error {
	if t.c.Task.Repository != "" {
		return t.backUpToRepository(ctx)
	}
	out, err := t.Stream(ctx)
	if err != nil {
		return err
	}
	files, _, err := t.capture(ctx, false)
	if err != nil {
		return err
	}
	if !t.c.Task.Local {
		return t.packBackup(ctx, countingWriter{out, &t.result.Bytes}, true, files)
	}
	defer t.shelf.Keep(files)()
	if _, err := out.Write([]byte{0}); err != nil { // the clones may begin
		return err
	}
	<-ctx.Done() // the master ends the stream when they are made
	return nil
}

func (t *taskRun) backUpToRepository(ctx context.Context) error {
	repo, err := t.repository(t.c.Task.Repository, t.TaskEnv)
	if err != nil {
		return err
	}
	files, _, err := t.capture(ctx, false)
	if err != nil {
		return err
	}
	files.Exclude = t.c.Task.Exclude
	made, err := repo.Backup(ctx, t.c, func(out io.Writer) error { // not compressed, so that restic finds what it has already
		return t.packBackup(ctx, out, false, files)
	})
	if err != nil {
		return err
	}
	t.result.ResticID, t.result.Bytes = made.ID, made.Added
	if t.c.Task.Keep == (cluster.Retention{}) {
		return nil
	}
	// Masters from before store format 5 order no prunes.
	t.Unlock()
	t.removeScratch(t.dir)
	repo.Patience = inlinePatience
	p := cluster.Prune{Free: true, Expiries: []cluster.Expiry{{CTID: t.c.CTID, Created: t.c.Created, Keep: t.c.Task.Keep, ResticID: made.ID}}}
	if result := prune(ctx, repo, p, t.TaskEnv); result.Error != "" {
		t.result.Warning, t.result.Diagnostic.Code = "old backups were not removed: "+result.Error, cluster.CodePruneFailed
	}
	return nil
}

// packBackup is packFiles with the container's belongings.
func (t *taskRun) packBackup(ctx context.Context, out io.Writer, compress bool, files capture.Files) error {
	raw, err := json.Marshal(cluster.Belongings{Schedule: t.c.Backups.Settings(), Ports: t.c.Task.Ports})
	if err != nil {
		return err
	}
	return t.packFiles(ctx, tarfile.CommentedWriter{Writer: out, Comment: string(raw)}, compress, files)
}

package importer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/vzcluster/vzcluster/internal/tarfile"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// RestoredSpec returns the parameters of a container that is made from a backup, as JSON.
func (m *Importer) RestoredSpec(ctx context.Context, of backup.Manifest) ([]byte, error) {
	m.restores = true
	spec, err := m.applied(of.RestoredSpec(m.As != ""), cmp.Or(m.As, of.Name, of.CTID))
	if _, lost := spec.LostIDMap(of.Spec); err == nil && lost != nil {
		err = cli.Errorf(cli.Conflict, "%v", lost)
	}
	if err == nil {
		err = m.requireGrants(spec)
	}
	if err == nil {
		err = m.DropLostRouters(ctx, of.Spec.Net, &spec.Net)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(spec)
}

// maxHead bounds what is kept of a backup while its manifest is read, in bytes. Empty frames of zstd could go on for ever.
const maxHead = 4 << 20

// Restore makes a container of a backup archive, and sets it up. file names the archive in errors; size is 0 if it is not known.
func (m *Importer) Restore(ctx context.Context, file string, in io.Reader, size uint64) (r Result, err error) {
	var head bytes.Buffer
	first := &tarfile.CommentedReader{Reader: io.TeeReader(io.LimitReader(in, maxHead), &head)}
	archive, err := backup.NewReader(first)
	if errors.Is(err, backup.ErrNotBackup) {
		err = fmt.Errorf("%w; 'import' takes a vzdump archive, or an export of Incus or LXD", err)
	}
	if err != nil {
		return r, cli.Errorf(cli.Usage, "%s: %v", file, err)
	}
	archive.Close()
	of := archive.Manifest
	h := &vzpb.RestoreBackupRequest_Header{OpKey: client.Key(ctx), Name: cmp.Or(m.As, of.Name, of.CTID), On: m.On,
		BelongingsJson: []byte(cmp.Or(first.Comment, "{}")), Renamed: m.As != ""}
	if m.As == "" && of.Name != "" {
		h.Ctid = of.CTID
	}
	if h.SpecJson, err = m.RestoredSpec(ctx, of); err != nil {
		return r, err
	}
	made, err := m.send(ctx, h, io.MultiReader(&head, in), size)
	if err != nil {
		e := cli.AsError(err)
		if m.As == "" && e.Diagnostic.Code == cluster.CodeExists {
			e.Message += " with --as"
		}
		return r, e
	}
	m.WarnOmitted(made)
	r, err = m.SetUp(ctx, made)
	r.Summary = fmt.Sprintf("container %s was restored and is %s on %s", cli.Title(&r.Container), r.State, r.Node)
	return r, err
}

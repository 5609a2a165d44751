package migrate

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/migrate/journal"
)

// longManifest holds a manifest that does not fit into a record of the journal, as with some 500 processes. It lasts as long as the images that it names.
func (t *Target) longManifest() string { return filepath.Join(t.consoleDir(), "manifest") }

// journalVote records that everything is here and verified.
func (t *Target) journalVote(ctx context.Context) error {
	vote := t.vote
	if len(vote.Manifest) > journal.MaxRecord/2 {
		if err := os.WriteFile(t.longManifest(), vote.Manifest, 0o600); err != nil {
			return err
		}
		vote.Manifest = nil
	}
	return t.append(ctx, stepStaged, vote)
}

// votedManifest returns what journalVote has recorded.
func (t *Target) votedManifest() (*Manifest, error) {
	body := t.vote.Manifest
	if body == nil {
		var err error
		if body, err = os.ReadFile(t.longManifest()); err != nil {
			return nil, fmt.Errorf("the images are gone: %w", err)
		}
		if DigestOf(body) != t.vote.Digest {
			return nil, errors.New("the manifest is not the one that was voted for")
		}
	}
	return DecodeManifest(body)
}

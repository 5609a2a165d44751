package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// importGrace is how long a template is kept that no directive has listed yet: its import may still be in progress.
const importGrace = time.Hour

// storedTemplate is a template on this node.
type storedTemplate struct {
	stored time.Time
	name   string // that it was last imported under; empty if it was fetched or found
	listed bool   // a directive has had it since
}

// forgottenPrefix begins the file name of a template that restored or emptied records lack. Only the operator deletes it.
const forgottenPrefix = "forgotten-"

func (a *Agent) forgottenPath(digest string) string {
	return a.templatePath(forgottenPrefix + digest)
}

// templateOwnerFile has the ID of the cluster whose records have listed the templates. A restore changes that ID.
func (a *Agent) templateOwnerFile() string {
	return filepath.Join(a.cfg.DataDir, "lib", "templates.cluster")
}

// pruneTemplates deletes the templates that the cluster has removed. Called with mu held.
func (a *Agent) pruneTemplates(d *vzpb.Directive) {
	current := make(map[string]bool, len(d.Templates))
	for _, w := range d.Templates {
		current[w.Digest] = true
		if a.forgotten[w.Digest] {
			a.recallTemplate(w.Digest)
		}
		if t := a.templates[w.Digest]; t != nil && (t.name == "" || t.name == w.Name) {
			t.listed = true
		}
	}
	if a.templateOwner != d.ClusterId {
		if err := a.forgetTemplates(current, d.ClusterId); err != nil {
			a.log.Error("set aside the templates that the records lack", "err", err)
		}
		return
	}
	for digest, t := range a.templates {
		if current[digest] || !t.listed && time.Since(t.stored) < importGrace {
			continue
		}
		if err := os.Remove(a.templatePath(digest)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			a.log.Error("delete a removed template", "digest", digest, "err", err)
			continue
		}
		delete(a.templates, digest)
		a.wake()
	}
}

// forgetTemplates sets aside the templates that the records of another cluster ID lack: that is no proof of a removal.
func (a *Agent) forgetTemplates(current map[string]bool, owner string) error {
	for digest := range a.templates {
		if current[digest] {
			continue
		}
		if err := durable.Rename(a.templatePath(digest), a.forgottenPath(digest)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		a.log.Warn("the records lack a template; import its file again, or delete it", "file", a.forgottenPath(digest))
		delete(a.templates, digest)
		a.forgotten[digest] = true
		a.wake()
	}
	if err := durable.SyncDir(a.templateDir()); err != nil {
		return err
	}
	a.templateOwner = owner // on a full disk too, so that removals free it
	return durable.WriteFile(a.templateOwnerFile(), []byte(owner), 0o600)
}

// recallTemplate takes back a forgotten template that the records have again.
func (a *Agent) recallTemplate(digest string) {
	delete(a.forgotten, digest)
	var err error
	if a.templates[digest] != nil {
		err = os.Remove(a.forgottenPath(digest))
	} else if err = durable.Rename(a.forgottenPath(digest), a.templatePath(digest)); err == nil {
		a.templates[digest] = &storedTemplate{stored: time.Now()}
		a.wake()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.log.Error("take back a forgotten template", "digest", digest, "err", err)
	}
}

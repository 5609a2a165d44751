package node

import (
	"errors"
	"io/fs"
	"os"
	"time"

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

// pruneTemplates deletes the templates that the cluster has removed. Called with mu held.
func (a *Agent) pruneTemplates(list []*vzpb.TemplateWant) {
	current := make(map[string]bool, len(list))
	for _, w := range list {
		current[w.Digest] = true
		if t := a.templates[w.Digest]; t != nil && (t.name == "" || t.name == w.Name) {
			t.listed = true
		}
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

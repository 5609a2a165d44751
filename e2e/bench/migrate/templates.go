package main

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// Templates that scripts/deps.sh caches.
const (
	templateName     = "debian-redis"
	systemdTemplate  = "debian-12-systemd"
	databaseTemplate = "debian-12-systemd-postgres"
)

func templateFile(name string) string { return filepath.Join(harness.TemplateDir(), name+".tar") }

// importTemplate imports a template once. The database's lacks the Redis that the client needs, and gets it from the stock guest's.
func (o *ours) importTemplate(ctx context.Context, name string) error {
	if slices.Contains(o.templates, name) {
		return nil
	}
	file := templateFile(name)
	if name == databaseTemplate {
		merged := filepath.Join(o.c.Lab.Dir(), name+".tar")
		defer os.Remove(merged)
		if err := mergeArchives(merged, file, templateFile(systemdTemplate)); err != nil {
			return fmt.Errorf("add Redis to %s: %w", name, err)
		}
		file = merged
	}
	if _, err := o.c.Must(ctx, "template", "import", name, file); err != nil {
		return err
	}
	o.templates = append(o.templates, name)
	return nil
}

// mergeArchives writes the union of tar files. Of entries with the same name the first wins.
func mergeArchives(to string, from ...string) error {
	f, err := os.Create(to)
	if err != nil {
		return err
	}
	w, seen := tar.NewWriter(f), map[string]bool{}
	for _, file := range from {
		err = errors.Join(err, copyUnseen(w, file, seen))
	}
	return errors.Join(err, w.Close(), f.Close())
}

func copyUnseen(w *tar.Writer, file string, seen map[string]bool) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	for r := tar.NewReader(f); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if seen[h.Name] {
			continue
		}
		seen[h.Name] = true
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.Copy(w, r); err != nil {
			return err
		}
	}
}

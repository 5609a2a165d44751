// Package template is the resource vzcluster_template.
package template

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// Kind is the resource. New content is an update: a replacement would make its id unknown, and so replace containers that refer to that.
var Kind = kind.Kind{
	Name: "template",
	Doc:  "A template from a local file. It is imported again when the file's content changes; containers that were made from it stay as they are.",
	Attributes: []kind.Attribute{
		{Name: "name", Type: kind.String, Mode: kind.Required, Fixed: true, Doc: "Its name."},
		{Name: "source", Type: kind.String, Mode: kind.Required, WriteOnly: true, Doc: "The path of a file in a format that `template import` reads."},
		{Name: "id", Type: kind.String, Mode: kind.Computed, Doc: "Its name."},
		{Name: "digest", Type: kind.String, Mode: kind.Computed, Doc: "The BLAKE3 digest of what the cluster stores."},
		{Name: "image_id", Type: kind.String, Mode: kind.Computed, Doc: "The ID of the OCI image that the file holds, if any. Application containers run by its configuration."},
	},
	ID:       func(o object.Object) string { return o.Text("name") },
	Validate: func(config object.Object) error { return kind.Check(config, "name", cluster.ValidateTemplateName) },
	Plan:     plan, Create: create, Read: read, Update: update,
	Delete: func(ctx context.Context, c *kind.Call, prior object.Object) error {
		return c.RemoveTemplate(ctx, prior.Text("id"))
	},
}

// noteOrigin has the digests of the source and of the template that was made of it. It spares a plan the conversion.
const noteOrigin = "origin"

func origin(source, template string) string { return source + " " + template }

func idOf(image *cluster.Image) string {
	if image == nil {
		return ""
	}
	return image.ID
}

func plan(ctx context.Context, c *kind.Call, config, prior, planned object.Object) error {
	source, known := config["source"].(string)
	if !known {
		planned["digest"], planned["image_id"] = object.Unknown, object.Unknown
		return nil
	}
	sum, err := digestOf(source)
	switch {
	case prior != nil && errors.Is(err, fs.ErrNotExist):
		c.Warn("The template's file is missing", fmt.Sprintf("Template %s stays as it is: %v.", prior.Text("name"), err))
		return nil
	case err != nil || prior == nil:
		return kind.In("source", err)
	case sum == prior.Text("digest"), c.Notes[noteOrigin] == origin(sum, prior.Text("digest")):
		return nil
	}
	a, err := open(ctx, c, source)
	if err != nil {
		return err
	}
	defer a.close()
	if was := prior.Text("image_id"); a.digest != prior.Text("digest") || was != "" && was != idOf(a.root.Image()) {
		planned["digest"], planned["image_id"] = object.Unknown, object.Unknown
	}
	return nil
}

func create(ctx context.Context, c *kind.Call, planned object.Object) (string, error) {
	a, err := open(ctx, c, planned.Text("source"))
	if err != nil {
		return "", err
	}
	defer a.close()
	if err := a.upload(c.Creating(ctx), c, planned.Text("name")); err != nil {
		return "", err
	}
	return planned.Text("name"), nil
}

func read(ctx context.Context, c *kind.Call, prior object.Object) (object.Object, error) {
	all, err := c.Templates(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range all {
		if t.Name == prior.Text("id") {
			return object.Object{"id": t.Name, "name": t.Name, "digest": t.Digest, "image_id": idOf(t.Image)}, nil
		}
	}
	return nil, cli.Errorf(client.NotFound, "no template %q", prior.Text("id"))
}

// update reads the new file before it removes the old template.
func update(ctx context.Context, c *kind.Call, prior, planned object.Object) error {
	a, err := open(ctx, c, planned.Text("source"))
	if err != nil {
		return err
	}
	defer a.close()
	name := prior.Text("id")
	if err := c.RemoveTemplate(ctx, name); err != nil && !client.Is(err, client.NotFound) {
		return err
	}
	if err := a.upload(ctx, c, name); err != nil {
		return fmt.Errorf("the old content was removed; apply again to import the new: %w", err)
	}
	return nil
}

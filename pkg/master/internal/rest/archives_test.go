package rest_test

import (
	"bytes"
	"mime/multipart"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/master"
)

// Imports that succeed need nodes, and are in e2e/web.
func TestBadUploads(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "uploads")
	if err := os.MkdirAll(filepath.Join(dir, "left by a crash"), 0o700); err != nil {
		t.Fatal(err)
	}
	admin := newRig(t, func(c *master.HTTPConfig) { c.UploadDir = dir }).admin()
	for _, c := range []struct {
		route, want string
		parts       []string
	}{
		{"imports", "file: missing", []string{"options", "{}"}},
		{"imports", "file: missing", []string{"archive", "x"}},
		{"imports", "dryrun", []string{"options", `{"dryrun": true}`, "file", "x"}},
		{"imports", "spec.template", []string{"options", `{"spec": {"template": "x"}}`, "file", "x"}},
		{"imports", "send the options first", []string{"file", "x", "options", `{"dry_run": true}`}},
		{"imports", "not a tar archive", []string{"file", "x"}},
		{"imports", "lzop -dc FILE", []string{"file", "\x89LZO\x00\r\n\x1a\n...."}},
		{"restores", "file: ", []string{"file", "x"}},
		{"restores", "spec.privileged", []string{"options", `{"spec": {"privileged": true}}`, "file", "x"}},
	} {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		for i := 0; i < len(c.parts); i += 2 {
			must(must(form.CreateFormFile(c.parts[i], "f")).Write([]byte(c.parts[i+1])))
		}
		form.Close()
		if why := admin.with("Content-Type", form.FormDataContentType()).want(400, "POST /v1/"+c.route, body.String())["detail"].(string); !strings.Contains(why, c.want) {
			t.Errorf("%s %q: %q lacks %q", c.route, c.parts, why, c.want)
		}
	}
	admin.want(400, "POST /v1/imports", "{}")
	admin.want(400, "PUT /v1/templates/x", "\xfd7zXZ\x00 and no more")
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the uploads' directory remains: %v", err)
	}
}

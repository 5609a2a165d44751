package debian

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"
	"time"
)

func TestBadRecipe(t *testing.T) {
	for want, r := range map[string]Recipe{
		"debian-12 and debian-13": {Release: "ubuntu"},
		`"--hook=x"`:              {Release: "debian-12", Include: []string{"vim", "--hook=x"}},
		`"./local.deb"`:           {Release: "debian-13", Include: []string{"./local.deb"}},
		"--mirror":                {Release: "debian-13", Mirror: "nearby"},
	} {
		if err := r.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %s", r, err, want)
		}
	}
}

func TestCtrlCEndsMmdebstrapFirst(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/mmdebstrap", []byte("#!/bin/sh\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := (Recipe{Release: "debian-12"}).Build(ctx, dir+"/root.tar", io.Discard); err == nil || ctx.Err() == nil {
		t.Errorf("it has returned %v before the interrupt", err)
	}
}

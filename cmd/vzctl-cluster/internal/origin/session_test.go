package origin

import (
	"context"
	"os"
	"testing"
	"time"
)

func TestCtrlCEndsSSHFirst(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/ssh", []byte("#!/bin/sh\nexit 255\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := Dial(ctx, Address{Host: "old", Name: "web"}, nil); err == nil || ctx.Err() == nil {
		t.Errorf("it has returned %v before the interrupt", err)
	}
}

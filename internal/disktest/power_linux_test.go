package disktest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBareDirectoryIsNotShutDown(t *testing.T) {
	dir, _ := Volatile(t)
	bare := filepath.Join(dir, "bare")
	if err := os.Mkdir(bare, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := shutDown(bare); err == nil || !strings.Contains(err.Error(), "nothing is mounted") {
		t.Errorf("got %v", err)
	}
}

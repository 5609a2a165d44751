package criu

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestBuildIsIdentifiedByContent(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		library: "", "criu.sha256": fmt.Sprintf("%x\n", sha256.Sum256([]byte("one"))), "criu": "one", "copy": "one", "rebuilt": "two",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	for program, want := range map[string]bool{"criu": true, dir + "/copy": true, dir + "/rebuilt": false, "missing": false} {
		if got := Tested(dir, program); got != want {
			t.Errorf("Tested(%s) = %v", program, got)
		}
	}
}

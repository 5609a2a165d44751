package criu

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

// What CRIU is given of smaps are the lines of maps, each with its flags behind it.
func TestOfMappings(t *testing.T) {
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for line := range bytes.Lines(smaps) {
		if bytes.HasPrefix(line, []byte("Size:")) {
			n++
		}
	}
	lines := strings.Split(strings.TrimSpace(string(ofMappings(bytes.Clone(smaps)))), "\n")
	if n < 10 || len(lines) != 2*n {
		t.Fatalf("%d lines of %d mappings", len(lines), n)
	}
	for i := 0; i < len(lines); i += 2 {
		if !strings.Contains(string(smaps), lines[i]+"\nSize:") || !strings.HasPrefix(lines[i+1], "VmFlags: ") {
			t.Errorf("%q, %q", lines[i], lines[i+1])
		}
	}
}

// Package criutest has what tests of several packages need of a CRIU.
package criutest

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// BuildPreload returns an empty directory.
//
// Deprecated: no library is loaded into CRIU.
func BuildPreload(t testing.TB) (dir string) { return t.TempDir() }

// Own returns the path of our build of CRIU, and skips a test that cannot run it.
func Own(t testing.TB) string {
	t.Helper()
	return usable(t, cmp.Or(os.Getenv("VZ_CRIU"), os.Getenv("VZCLUSTER_CRIU"), "/opt/vz/criu/bin/criu"))
}

// Stock is Own for the build without patches.
func Stock(t testing.TB) string {
	t.Helper()
	return usable(t, filepath.Join(cmp.Or(os.Getenv("VZ_CACHE"), "/var/cache/vzcluster"), "criu/stock/criu"))
}

func usable(t testing.TB, path string) string {
	t.Helper()
	if _, err := os.Stat(path); err != nil || os.Geteuid() != 0 {
		t.Skipf("needs root and %s (make deps NEEDS=criu-stock)", path)
	}
	return path
}

// BuildWith compiles a C program with the file criu/vz/NAME.c that the patches add, and returns its path. The test's package must lie beside package criu.
func BuildWith(t testing.TB, name, source string) string {
	t.Helper()
	patches, err := filepath.Abs("../../../third_party/criu/patches")
	dir := t.TempDir()
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "main.c"), []byte(source), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("sh", "-ec", `
		git init -q
		while read -r patch; do git apply --include="*/vz/$1.[ch]" --include='*/vz/feature.[ch]' "$0/$patch"; done <"$0/series"
		gcc -Wall -D_GNU_SOURCE= -iquote criu/include -o main main.c criu/vz/*.c`, patches, name)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(dir, "main")
}

package hostcheck

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
)

// packagedLimits is a host that has the values of the package's file.
func packagedLimits(t *testing.T) fstest.MapFS {
	conf, err := os.ReadFile("../../../../packaging/sysctl/00-vzcluster.conf")
	if err != nil {
		t.Fatal(err)
	}
	root := fstest.MapFS{}
	for line := range strings.Lines(string(conf)) {
		if name, value, ok := strings.Cut(line, " = "); ok && line[0] != '#' {
			root[sysctlPath(name)] = &fstest.MapFile{Data: []byte(value)}
		}
	}
	return root
}

func TestEachPackagedLimitIsTested(t *testing.T) {
	if got := kernelLimits(packagedLimits(t)); got.Status != OK || strings.Contains(got.Detail, "not tested") {
		t.Errorf("with the package's values: %v", got)
	}
	for path := range packagedLimits(t) {
		root, name := packagedLimits(t), strings.ReplaceAll(strings.TrimPrefix(path, "proc/sys/"), "/", ".")
		value, _ := strconv.Atoi(read(root, path))
		root[path].Data = []byte(strconv.Itoa(value - 1))
		if got := kernelLimits(root); got.Status != Warn || !strings.Contains(got.Detail, name) {
			t.Errorf("%s is lower: %v", name, got)
		}
		delete(root, path)
		if got := kernelLimits(root); got.Status != OK || !strings.Contains(got.Detail, "not tested: "+name) {
			t.Errorf("%s is missing: %v", name, got)
		}
	}
}

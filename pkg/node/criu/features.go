package criu

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// fileVersion changes whenever a file's content does.
type fileVersion struct {
	dev, ino uint64
	size     int64
	ctime    unix.Timespec
}

// featureLists caches by fileVersion, so that no program is started during a freeze.
var featureLists sync.Map

// Features names what the patches in third_party/criu add to a build of CRIU, in order. A stock build has none, nor has one that does not run.
func Features(program string) []string {
	path, err := exec.LookPath(program)
	var st unix.Stat_t
	if err != nil || unix.Stat(path, &st) != nil {
		return nil
	}
	version := fileVersion{st.Dev, st.Ino, st.Size, st.Ctim}
	if known, ok := featureLists.Load(version); ok {
		return slices.Clone(known.([]string))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "--no-default-config", "--version")
	cmd.Env = []string{}
	out, err := cmd.Output()
	if err != nil {
		return nil
	}
	_, list, _ := strings.Cut(string(out), "\nFeatures:")
	list, _, _ = strings.Cut(list, "\n")
	names := slices.Sorted(slices.Values(strings.Fields(list)))
	featureLists.Store(version, names)
	return slices.Clone(names)
}

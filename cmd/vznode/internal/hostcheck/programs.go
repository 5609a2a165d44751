package hostcheck

import (
	"bytes"
	"context"
	"os/exec"
	"strings"

	"github.com/opencontainers/runc/libcontainer/seccomp"

	"github.com/vzcluster/vzcluster/pkg/node/container"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
)

const installCRIU = "install the vzcluster-criu package, or run 'make deps'"

func seccompSupport() Result {
	if !seccomp.Enabled {
		return fail("this vznode was built without seccomp and runs no containers", "build it with 'make build'")
	}
	return ok("built in")
}

func criuProbe(ctx context.Context, cfg container.Config) Result {
	info, err := criu.Probe(ctx, cfg.CRIU)
	if err != nil {
		return fail(err.Error(), installCRIU)
	}
	if info.SlowStart {
		return warn("CRIU cannot cache kernel features, which adds to downtime", "mount a tmpfs at /run")
	}
	return ok(cfg.CRIU + " " + info.Version)
}

func criuFeatures(cfg container.Config) Result {
	features := criu.Features(cfg.CRIU)
	if len(features) == 0 {
		return warn("none: with a stock build of CRIU downtime is longer, and more containers are refused", installCRIU)
	}
	return ok(strings.Join(features, " "))
}

func tar(ctx context.Context) Result {
	version, _ := exec.CommandContext(ctx, "tar", "--version").Output()
	if _, err := exec.LookPath("gzip"); err != nil || !bytes.Contains(version, []byte("GNU tar")) {
		return fail("CRIU needs GNU tar and gzip to copy a tmpfs", "apt install tar gzip")
	}
	return ok("GNU tar and gzip")
}

package hostcheck

import (
	"os/exec"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/node/container"
)

func diskLimits(dataDir string) Result {
	switch quota, noImages := container.ProbeDisk(dataDir); {
	case noImages != nil:
		return warn("no --layout image: "+noImages.Error(), "apt install e2fsprogs; modprobe loop")
	case quota == "":
		return ok("enforced in images; directories are only measured, since " + dataDir + " has no quotas")
	default:
		return ok("enforced in images, and in directories by " + quota + " quotas")
	}
}

func lxcfs(cfg container.Config) Result {
	if len(cfg.LXCFS) == 0 {
		return ok("turned off")
	}
	if _, err := exec.LookPath("lxcfs"); err != nil {
		return warn("free and top in containers show the host's values", "apt install lxcfs")
	}
	return ok("replaces " + strings.Join(cfg.LXCFS, ", "))
}

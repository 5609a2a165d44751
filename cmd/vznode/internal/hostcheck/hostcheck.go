// Package hostcheck tests whether a host can run and migrate containers.
package hostcheck

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	kernelmemory "github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/container"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Status is the outcome of a check.
type Status string

// The outcomes.
const (
	OK   Status = "ok"
	Warn Status = "warn" // works, but more slowly or less safely
	Fail Status = "fail" // containers cannot run, or cannot migrate live
)

// Result is one check's finding. Unless it is OK, it has a remedy.
type Result struct {
	Check  string `json:"check"`
	Status Status `json:"status"`
	Detail string `json:"detail"`
	Remedy string `json:"remedy,omitempty"`
}

func (r Result) String() string {
	s := fmt.Sprintf("%-5s %-16s %s", r.Status, r.Check, strings.ReplaceAll(r.Detail, "\n", "; "))
	if r.Remedy != "" {
		s += fmt.Sprintf("\n%22s remedy: %s", "", r.Remedy)
	}
	return s
}

func ok(detail string) Result           { return Result{Status: OK, Detail: detail} }
func warn(detail, remedy string) Result { return Result{Status: Warn, Detail: detail, Remedy: remedy} }
func fail(detail, remedy string) Result { return Result{Status: Fail, Detail: detail, Remedy: remedy} }

// Run checks this host for an agent with the given configuration.
func Run(ctx context.Context, cfg container.Config) []Result {
	root := os.DirFS("/")
	var results []Result
	add := func(name string, r Result) {
		r.Check = name
		results = append(results, r)
	}
	add("kernel", kernel(root))
	add("namespaces", namespaces(root))
	add("cgroups", cgroups(root))
	add("seccomp", seccompSupport())
	add("apparmor", appArmor())
	add("criu", criuProbe(ctx, cfg))
	add("criu features", criuFeatures(cfg))
	add("tar", tar(ctx))
	add("memory tracking", memoryTracking())
	add("data directory", dataDir(cfg.DataDir))
	for _, r := range datasets(ctx, cfg.DataDir) {
		add("zfs", r)
	}
	add("disk limits", diskLimits(cfg.DataDir))
	add("lxcfs", lxcfs(cfg))
	add("run directory", runDir(cfg.RunDir))
	add("swap", swap(root))
	add("bridge", bridge(root, cfg.Bridge))
	add("firewall", firewall(cfg))
	add("frame filter", frameFilter())
	add("btf", kernelTypes())
	add("tun", device("/dev/net/tun", "modprobe tun"))
	add("userfaultfd", userfaultfd(root))
	add("kernel limits", kernelLimits(root))
	add("pipe size", pipeSize(root))
	for _, name := range slices.Sorted(maps.Keys(cfg.Storage)) {
		add("storage "+name, storage(cfg, name))
	}
	if cfg.Watchdog != "" {
		add("watchdog", device(cfg.Watchdog, "load the driver of the host's watchdog, or 'modprobe softdog'"))
	}
	return results
}

func frameFilter() Result {
	if err := network.CheckFilter(); err != nil {
		return fail(err.Error(), "run it as root, on a stock kernel; 'modprobe -a sch_ingress cls_bpf'")
	}
	return ok("guests cannot claim the hosts' addresses")
}

func kernelTypes() Result {
	if err := kernelmemory.Prepare(); err != nil {
		return warn("live migrations miss some options of sockets and asynchronous I/O that is under way, and wait for each unix message: "+err.Error(), "use a stock kernel that this release supports, without lockdown=confidentiality")
	}
	return ok("the agent can read what no system call shows")
}

// read returns a file's trimmed content; empty if it cannot be read.
func read(root fs.FS, path string) string {
	b, _ := fs.ReadFile(root, path)
	return strings.TrimSpace(string(b))
}

func exists(root fs.FS, path string) bool {
	_, err := fs.Stat(root, path)
	return err == nil
}

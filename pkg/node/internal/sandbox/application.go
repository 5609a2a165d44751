package sandbox

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/runc/libcontainer/configs"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/application"
	"github.com/vzcluster/vzcluster/pkg/node/internal/devdir"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/launch"
)

// app is what the program of an application container expects, as it has it under Docker.
type app struct{ base }

func (r app) setUp(_ context.Context, b *Box) error {
	if !b.Spec.Application || b.Mode != Boot {
		return nil
	}
	p, err := application.Prepare(b.Container, r.MountPoint(b.CTID))
	if err != nil {
		return err
	}
	if b.app = &p; p.Warning != "" {
		b.warn(p.Warning)
	}
	return os.Chmod(filepath.Join(b.DeviceDir(), devdir.Console), 0o666) // any user opens it as /dev/stdout
}

func (app) configure(b *Box, cfg *configs.Config) {
	if b.app != nil {
		cfg.Sysctl["net.ipv4.ip_unprivileged_port_start"] = "0"
	}
}

func (app) attach(_ context.Context, b *Box) error {
	if b.app == nil {
		return nil
	}
	makeDir := func(root *guestfs.Root) error { return root.MkdirAllFor(b.app.Dir, b.app.UID, b.app.GID) }
	if err := guestfs.Within(b.rootInside(), b.IDBase, makeDir); err != nil {
		return fmt.Errorf("make its working directory, %.200q: %w", b.app.Dir, err)
	}
	return nil
}

// asApplication makes a request that for the application, if there is one. It returns the directory to start in.
func (b *Box) asApplication(req *launch.Request) (dir string) {
	if b.app == nil {
		return ""
	}
	req.Args, req.UID, req.GID, req.Groups = b.app.Args, b.app.UID, b.app.GID, b.app.Groups
	req.Env = slices.Concat(identityEnv(b.Container), []string{"HOSTNAME=" + guestnames.Hostname(b.Container)}, b.app.Env)
	return b.app.Dir
}

// runningApplication returns the settings of a container whose init is pid; ok is false unless it is an application container.
func runningApplication(c cluster.Container, pid int) (s cluster.Image, ok bool) {
	if !c.Spec.Application {
		return s, false
	}
	return application.SettingsIn(c, fmt.Sprintf("/proc/%d/root", pid)), true
}

// besideApplication gives a command in an application container the variables and the directory of its program.
func (h *Host) besideApplication(ctid string, pid int, e node.ExecSpec) node.ExecSpec {
	rec, _, _ := h.copies.Held(ctid) // a command runs without its record too
	s, ok := runningApplication(rec.Spec, pid)
	if !ok {
		return e
	}
	if e.Env = append(s.Env, e.Env...); e.Cwd == "" {
		e.Cwd = "/"
		if application.HasWorkDir(rec.Spec, fmt.Sprintf("/proc/%d/root", pid), s) { // a new one is made at the next start
			e.Cwd = s.WorkDir
		}
	}
	return e
}

// Package debian builds Debian root file systems for system containers with mmdebstrap.
package debian

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
)

var suites = map[string]string{"debian-12": "bookworm", "debian-13": "trixie"}

// base is installed in every root.
var base = []string{"systemd", "systemd-sysv", "libpam-systemd", "dbus", "cron", "openssh-server", "netbase", "iproute2", "procps", "ca-certificates"}

// packageName follows Debian Policy 5.6.1, with an optional version.
var packageName = regexp.MustCompile(`^[a-z0-9][a-z0-9+.-]+(=[A-Za-z0-9.+:~-]+)?$`)

// ownIdentity has each container make its own machine id and ssh host keys at its first boot.
const ownIdentity = `set -e; cd "$1"; rm -f etc/ssh/ssh_host_* var/lib/dbus/machine-id; : >etc/machine-id
mkdir -p etc/systemd/system/ssh.service.d
printf '[Service]\nExecStartPre=\nExecStartPre=/usr/bin/ssh-keygen -A\nExecStartPre=/usr/sbin/sshd -t\n' >etc/systemd/system/ssh.service.d/host-keys.conf`

// Recipe describes a root.
type Recipe struct {
	Release string   // debian-12 or debian-13
	Include []string // more packages
	Mirror  string   // empty: this machine's Debian mirror, else mmdebstrap's default
}

// Validate checks a recipe, and that it can be built here.
func (r Recipe) Validate() error {
	if suites[r.Release] == "" {
		return fmt.Errorf("cannot build %q: the releases are debian-12 and debian-13; use `template import` for another root", r.Release)
	}
	for _, p := range r.Include {
		if !packageName.MatchString(p) {
			return fmt.Errorf("--include: %q is not a Debian package name; separate names with commas", p)
		}
	}
	if u, err := url.Parse(r.Mirror); r.Mirror != "" && (err != nil || u.Scheme == "" || strings.ContainsAny(r.Mirror, " \t")) {
		return fmt.Errorf("--mirror: %q is not the URL of a Debian archive", r.Mirror)
	}
	if _, err := exec.LookPath("mmdebstrap"); err != nil {
		return errors.New("mmdebstrap is needed on this machine to build a template: apt install mmdebstrap")
	}
	return nil
}

// Build writes the root to the file tar, and mmdebstrap's messages to log.
func (r Recipe) Build(ctx context.Context, tar string, log io.Writer) error {
	args := []string{
		"--variant=minbase", "--format=tar", "--skip=output/dev", "--include=" + strings.Join(slices.Concat(base, r.Include), ","),
		"--customize-hook=" + ownIdentity, suites[r.Release], tar,
	}
	cmd := exec.CommandContext(ctx, "mmdebstrap", append(args, r.sources(ctx)...)...)
	cmd.Stdout, cmd.Stderr = log, log
	// It has mounts to undo.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, time.Minute
	if err := cmd.Run(); err != nil {
		wait.ForInterrupt(ctx)
		return fmt.Errorf("mmdebstrap: %w; see its messages above, and check the package names and the mirror", err)
	}
	return nil
}

func (r Recipe) sources(ctx context.Context) []string {
	suite, mirror, security := suites[r.Release], r.Mirror, ""
	if mirror == "" {
		mirror, security = aptArchive(ctx, "Debian"), aptArchive(ctx, "Debian-Security")
	}
	if mirror == "" {
		return nil
	}
	lines := []string{fmt.Sprintf("deb %s %s main", mirror, suite)}
	if security != "" {
		lines = append(lines, fmt.Sprintf("deb %s %s-security main", security, suite))
	}
	return lines
}

// aptArchive returns the URL that this machine's apt uses for an archive, empty if there is none.
func aptArchive(ctx context.Context, label string) string {
	out, _ := exec.CommandContext(ctx, "apt-get", "indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Label: "+label).Output()
	first, _, _ := strings.Cut(string(out), "\n")
	if !strings.HasPrefix(first, "http") { // a mirror list or a local directory would not be there in the container
		return ""
	}
	return first
}

package guestnet

import (
	"errors"
	"strings"
)

// distrobuilder makes each image twice, for LXC and for Incus. The build for LXC has cloud-init turned off, and a placeholder for the host name.

const (
	cloudSwitch = "/etc/cloud/cloud-init.disabled"
	// dormant is the text of a cloudSwitch that has come with the template, and not from the guest's administrator.
	dormant = "# The template has cloud-init turned off. vzcluster turns it on when the container is given --user-data.\n"

	namePlaceholder = "LXC_NAME"
)

// namedFiles may have that, besides those that package guestnames writes.
var namedFiles = []string{"/etc/HOSTNAME", "/etc/sysconfig/network", "/etc/sysconfig/network-scripts/ifcfg-*"}

// cloudRunlevels has the runlevel of each of cloud-init's services under OpenRC, from which that build removes them.
var cloudRunlevels = map[string]string{"cloud-init-local": "boot", "cloud-init": "default", "cloud-config": "default", "cloud-final": "default"}

// Adopt completes a root that was just made from a template.
func Adopt(dir string, owner uint32, hostname string) error {
	return within(dir, owner, func(f *files) (err error) {
		for _, name := range f.Glob(namedFiles...) {
			if text, info := f.Read(name), f.Stat(name); info != nil && f.Link(name) == "" && strings.Contains(text, namePlaceholder) {
				err = errors.Join(err, f.Replace(name, strings.ReplaceAll(text, namePlaceholder, hostname), info.Mode().Perm()))
			}
		}
		if f.Exists(cloudSwitch) && hasProgram(f, "cloud-init") {
			err = errors.Join(err, f.Replace(cloudSwitch, dormant, 0o644))
		}
		return err
	})
}

// wakeCloudInit turns it on, if it is the template that has turned it off.
func wakeCloudInit(f *files) error {
	if f.Read(cloudSwitch) != dormant {
		return nil
	}
	for service, runlevel := range cloudRunlevels {
		if f.Exists("/etc/runlevels") && f.Exists("/etc/init.d/"+service) && len(f.Glob("/etc/runlevels/*/"+service)) == 0 {
			if err := f.Symlink("/etc/init.d/"+service, "/etc/runlevels/"+runlevel+"/"+service); err != nil {
				return err
			}
		}
	}
	f.Remove(cloudSwitch)
	return nil
}

package guestnet

import (
	"errors"
	"path"
	"strings"
)

// distrobuilder makes each image twice, for LXC and for Incus. The build for LXC has cloud-init turned off, and a placeholder for the host name.

const (
	cloudSwitch = "/etc/cloud/cloud-init.disabled"
	// dormant is the text of a cloudSwitch that has come with the template, and not from the guest's administrator.
	dormant = "# The template has cloud-init turned off. vzcluster turns it on when the container is given --user-data.\n"
	// wokenFile says that a dormant cloud-init has been turned on, and lists the links that were made for that.
	wokenFile = "/etc/cloud/vzcluster-woken"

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
			if text := f.Peek(name); f.Link(name) == "" && strings.Contains(text, namePlaceholder) {
				err = errors.Join(err, f.Rewrite(name, strings.ReplaceAll(text, namePlaceholder, hostname)))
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
	var links []string
	for service, runlevel := range cloudRunlevels {
		if f.Exists("/etc/runlevels") && f.Exists("/etc/init.d/"+service) && len(f.Glob("/etc/runlevels/*/"+service)) == 0 {
			links = append(links, "/etc/runlevels/"+runlevel+"/"+service)
		}
	}
	if err := f.Put(wokenFile, f.Read(wokenFile)+strings.Join(links, "\n")+"\n", 0o644); err != nil { // an earlier attempt may have made some
		return err
	}
	for _, link := range links {
		if err := f.Symlink("/etc/init.d/"+path.Base(link), link); err != nil {
			return err
		}
	}
	f.Remove(cloudSwitch)
	return nil
}

// restCloudInit undoes wakeCloudInit.
func restCloudInit(f *files) error {
	if !f.Exists(wokenFile) {
		return nil
	}
	if !f.Exists(cloudSwitch) {
		if err := f.Replace(cloudSwitch, dormant, 0o644); err != nil {
			return err
		}
	}
	for service, runlevel := range cloudRunlevels {
		if link := "/etc/runlevels/" + runlevel + "/" + service; strings.Contains(f.Read(wokenFile), link+"\n") {
			f.Remove(link)
		}
	}
	f.Remove(wokenFile)
	return nil
}

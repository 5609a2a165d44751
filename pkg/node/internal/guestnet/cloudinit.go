package guestnet

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
)

// cloudInit would give the other managers a configuration of its own during the boot.
type cloudInit struct{ passive }

const (
	cloudConf = "/etc/cloud/cloud.cfg.d"
	seedDir   = "/var/lib/cloud/seed/nocloud"
	// instanceFile repeats the seed's ID. Package guestid removes it from a clone, which so becomes a new instance.
	instanceFile = "/var/lib/cloud/seed/vzcluster-instance"
	// instanceLead begins the meta data of a seed that is ours.
	instanceLead = "instance-id: vzcluster-"
)

func (cloudInit) configure(f *files, p Plan) error {
	var text string
	if len(p.Links) > 0 && f.Exists(cloudConf) {
		text = "network: {config: disabled}\n"
	}
	return f.Put(cloudConf+"/zz-vzcluster-network.cfg", headed(text), 0o644)
}

// Seed makes userData the NoCloud seed of a guest that is about to boot; with none it removes an earlier one. Other data make it a new
// instance, for which cloud-init does all its work again.
func Seed(dir string, owner uint32, hostname, userData string) error {
	return within(dir, owner, func(f *files) error {
		const source = cloudConf + "/zz-vzcluster-seed.cfg"
		id, _, _ := strings.Cut(f.Read(seedDir+"/meta-data"), "\n")
		ours := strings.HasPrefix(id, instanceLead)
		if userData == "" {
			if err := restCloudInit(f); err != nil { // before it may look for other sources
				return err
			}
			if f.Remove(source); ours {
				f.Remove(seedDir + "/user-data")
				f.Remove(seedDir + "/meta-data")
				f.Remove(instanceFile)
			}
			return nil
		}
		if !ours || f.Read(instanceFile) != id || f.Read(seedDir+"/user-data") != userData {
			id = instanceLead + strings.ToLower(rand.Text())
		}
		// The source comes first: no boot may look for another. The data come last: they tell whether the ID is theirs.
		if err := f.Put(source, "datasource_list: [ NoCloud ]\n", 0o644); err != nil {
			return err
		}
		if err := f.Put(seedDir+"/meta-data", fmt.Sprintf("%s\nlocal-hostname: %q\n", id, hostname), 0o644); err != nil {
			return err
		}
		return errors.Join(wakeCloudInit(f), f.Put(instanceFile, id, 0o644), f.Put(seedDir+"/user-data", userData, 0o600))
	})
}

// CheckSeed refuses user data that nothing in the guest would read. A guest may drop cloud-init once that has got them.
func CheckSeed(dir string, owner uint32, userData string) error {
	if userData == "" {
		return nil
	}
	return within(dir, owner, func(f *files) error {
		switch {
		case f.Read(seedDir+"/user-data") == userData && f.Exists("/var/lib/cloud/instances"):
		case !hasProgram(f, "cloud-init"):
			return errors.New("--user-data: the guest has no cloud-init; use a template that has it, or give --user-data none")
		case f.Exists(cloudSwitch) && f.Read(cloudSwitch) != dormant:
			return errors.New("--user-data: the guest's cloud-init is turned off; remove its /etc/cloud/cloud-init.disabled, or give --user-data none")
		}
		return nil
	})
}

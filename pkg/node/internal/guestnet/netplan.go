package guestnet

import (
	"cmp"

	"go.yaml.in/yaml/v2"
)

// netplan only writes files for networkd or NetworkManager, and ours take precedence over those.
type netplan struct{ passive }

func (netplan) configure(*files, Plan) error { return nil }

func (netplan) readiness(f *files, p Plan, link string) (r readiness) {
	if !p.Systemd || !hasProgram(f, "netplan") {
		return unable
	}
	for _, name := range f.Glob("/etc/netplan/*.yaml") { // later files override
		var file struct {
			Network struct {
				Ethernets map[string]struct {
					DHCP4 *bool
					Match struct{ Name, MACAddress string }
				}
			}
		}
		_ = yaml.Unmarshal([]byte(f.Read(name)), &file) // what cannot be read asks for no lease
		for id, e := range file.Network.Ethernets {
			if e.DHCP4 != nil && e.Match.MACAddress == "" && matches(cmp.Or(e.Match.Name, id), link) {
				if r = unable; *e.DHCP4 {
					r = configured
				}
			}
		}
	}
	return r
}

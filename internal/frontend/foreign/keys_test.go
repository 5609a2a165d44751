package foreign

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// knownKeys has the keys of the three programs, by section.
func knownKeys(t *testing.T) map[string][]string {
	all, section := map[string][]string{}, ""
	for line := range strings.Lines(sample(t, "keys.txt")) {
		if line[0] == '[' {
			section = strings.Trim(line, "[]\n")
		} else if line[0] != '#' {
			all[section] = append(all[section], strings.Fields(line)...)
		}
	}
	return all
}

func TestEveryKeyHasARow(t *testing.T) {
	for section, keys := range knownKeys(t) {
		for _, key := range keys {
			if _, found := rowOf(section, cmp.Or(oldKeys[key], key)); !found {
				t.Errorf("keys.txt has no row for %s in [%s]", key, section)
			}
		}
	}
}

const (
	lxcBase   = "lxc.idmap = u 0 100000 65536\nlxc.idmap = g 0 100000 65536\nlxc.net.0.type = veth\nlxc.net.0.ipv6.address = 2001:db8::9/64\n"
	incusBase = "config:\n  image.os: x\n%s\ndevices:\n  root: {type: disk, path: /}\n  eth0: {type: nic, %s}\n  d: {%s}\n"
)

// withKey returns a configuration that has a key of a section, and the same one without it.
func withKey(section, key, value string) (with, without string) {
	option := func(format string) (string, string) {
		return fmt.Sprintf(format, ","+key+"="+value), fmt.Sprintf(format, "")
	}
	member := fmt.Sprintf("%q: %q", key, value)
	device := func(base string) (string, string) {
		return fmt.Sprintf(incusBase, "", "", base+", "+member), fmt.Sprintf(incusBase, "", "", base)
	}
	const root = "rootfs: local:1\nunprivileged: 1\n"
	switch section {
	case "pct":
		if slices.Contains([]string{"mp", "net", "dev", "unused"}, key) {
			key += "0"
		}
		return root + key + ": " + value, root
	case "pct features":
		return option(root + "features: %s")
	case "pct startup":
		return option(root + "startup: %s")
	case "pct mount":
		if key == "size" || key == "backup" {
			return option(root + "mp0: local:2,mp=/mnt%s")
		}
		return option(root + "mp0: /srv,mp=/mnt%s")
	case "pct net":
		return option(root + "net0: name=eth0,ip6=2001:db8::9/64%s")
	case "pct dev":
		return option(root + "dev0: /dev/kvm%s")
	case "lxc":
		return lxcBase + key + " = " + value, lxcBase
	case "lxc net":
		return lxcBase + "lxc.net.0." + key + " = " + value, lxcBase
	case "incus":
		return fmt.Sprintf(incusBase, "  "+member, "", "type: none"), fmt.Sprintf(incusBase, "", "", "type: none")
	case "incus nic":
		return fmt.Sprintf(incusBase, "", member, "type: none"), fmt.Sprintf(incusBase, "", "", "type: none")
	case "incus disk":
		if key == "size" {
			return device("type: disk, pool: p, path: /mnt")
		}
		return device("type: disk, source: /srv, path: /mnt")
	case "incus unix":
		return device("type: unix-char, source: /dev/kvm, path: /dev/kvm")
	}
	if key != "nic" {
		key += ", source: /dev/kvm, path: /dev/kvm"
	}
	return fmt.Sprintf(incusBase, "", "", "type: "+key), fmt.Sprintf(incusBase, "", "", "type: none")
}

// examples has values for the keys that do not take 7.
var examples = map[string]string{
	"arch": "i386", "lxc.arch": "i686", "hostname": "a", "memory": "64", "onboot": "1", "unprivileged": "0", "protection": "1", "nameserver": "192.0.2.1",
	"searchdomain": "a.test", "entrypoint": "/a", "features": "nesting=1", "rootfs": "local:1,size=9G", "pct mp": "local:2,mp=/a", "net": "name=eth0,ip=dhcp",
	"dev": "/dev/kvm", "nesting": "1", "fuse": "1", "volume": "/a", "mp": "/a", "size": "9G", "backup": "1", "ro": "1", "shared": "1", "idmap": "passthrough",
	"name": "eth1", "hwaddr": "02:00:00:00:00:01", "ip": "192.0.2.5/24", "ip6": "2001:db8::5/64", "gw": "192.0.2.1", "gw6": "2001:db8::1", "path": "/dev/a",
	"lxc.idmap": "u 65536 1 1", "lxc.include": "/usr/share/lxc/config/nesting.conf", "lxc.init.cmd": "/a", "lxc.start.auto": "1", "lxc.ephemeral": "1",
	"lxc.mount.entry": "/a a none bind", "lxc.mount.auto": "proc:rw", "lxc.cgroup2.memory.max": "1G", "lxc.cgroup.memory.limit_in_bytes": "1G",
	"lxc.cgroup2.pids.max": "99", "lxc.cgroup.pids.max": "99", "type": "macvlan", "ipv4.address": "192.0.2.5/24", "ipv6.address": "2001:db8::5/64",
	"ipv4.gateway": "192.0.2.1", "ipv6.gateway": "2001:db8::1", "limits.memory": "1GiB", "limits.processes": "99", "boot.autostart": "false",
	"security.privileged": "true", "security.nesting": "true", "security.protection.delete": "true", "volatile.eth0.hwaddr": "02:00:00:00:00:01",
	"volatile.eth0.name": "eth1", "volatile.idmap.current": incusMap, "volatile.idmap.next": incusMap, "source": "/dev/a", "readonly": "true", "required": "false",
	"boot.autorestart": "true", "shift": "true", "incus disk size": "9GB", "limits.max": "1Gbit",
}

const incusMap = `[{"Isuid":true,"Isgid":true,"Hostid":1000000,"Nsid":0,"Maprange":1000000000}]`

// Each key does what its row says.
func TestRowsAreTrue(t *testing.T) {
	known := knownKeys(t)
	for section, all := range rows() {
		keys := known[section]
		for _, r := range all {
			keys = append(keys, r.keys...)
		}
		for _, key := range keys {
			key = strings.NewReplacer("*", "eth0", "X", "eth0").Replace(key)
			current := cmp.Or(oldKeys[key], key)
			r, _ := rowOf(section, current)
			value := cmp.Or(examples[section+" "+current], examples[current], "7")
			with, without := withKey(section, key, value)
			before, err := translate(without)
			if err != nil {
				t.Fatalf("%s: %v", without, err)
			}
			after, err := translate(with)
			if err != nil {
				if r.fate != refused || !strings.Contains(err.Error(), r.text) {
					t.Errorf("[%s] %s is %s: %v", section, key, r.fate, err)
				}
				continue
			}
			at := slices.IndexFunc(after.Notes, func(n Note) bool { return n.Reason == r.text || n.Reason == "not imported" })
			var holds bool
			switch r.fate {
			case carried:
				holds = at < 0 && !reflect.DeepEqual(bare(before), bare(after))
			case noEffect:
				holds = reflect.DeepEqual(bare(before), bare(after))
			case listed, secret:
				holds = at >= 0 && after.Notes[at].Reason == r.text && (after.Notes[at].Value == "...") == (r.fate == secret) && reflect.DeepEqual(before.Spec, after.Spec)
			}
			if !holds {
				t.Errorf("[%s] %s=%s is not %s: %+v", section, key, value, r.fate, after)
			}
		}
	}
}

// bare returns what a configuration comes to, without the texts of its settings.
func bare(c *Container) any {
	return []any{c.Name, c.Spec, c.IDs, c.Root.Value, c.Ephemeral, c.templated, len(c.Optional), len(c.Unmapped), len(c.Notes)}
}

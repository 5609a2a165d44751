package foreign

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func translate(text string) (*Container, error) {
	c, err := Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	return c, c.Complete(nil, func(n, _ NIC) (string, error) { return validName(n.Link()), nil })
}

func sample(t testing.TB, name string) string {
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func noted(c *Container) string {
	var all []string
	for _, n := range c.Notes {
		all = append(all, n.Parameter)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

var samples = []struct{ file, name, spec, notes string }{
	{"pct.conf", "shop", `{"template":"proxmox","hostname":"Shop.example.test","description":"Shop: café","onboot":true,"bootorder":9997,"nesting":true,
		"resources":{"cpu_milli":2000,"memory_bytes":2147483648,"disk_bytes":4294967296},"swap_bytes":536870912,"cpuunits":2000,"cpulimit":150,
		"net":{"network":"vmbr0","mac":"bc:24:11:00:00:01","addresses":["192.0.2.10/24","2001:db8::10/64"],"gateway":"192.0.2.1","rate":104857600,
			"routes":["::/0,via=2001:db8::1"],
			"nameserver":["192.0.2.53","192.0.2.54"],"search":["example.test"],
			"interfaces":[{"name":"eth1","network":"vmbr1-20","mac":"bc:24:11:00:00:02","addresses":["dhcp"]}]},
		"volumes":[{"name":"mp0","mp":"/srv/data","size":9663676416}],"binds":[{"source":"/tank/media","mp":"/media","read_only":true,"id_ranges":"100000"}],
		"devices":["/dev/ttyUSB0","fuse","tun"]}`,
		"dev0, dev0 mode, features keyctl, hostname, mp1, mp2, net0 firewall, net1, section, startup up"},
	{"lxc.conf", "web", `{"template":"lxc","hostname":"web","onboot":true,"nesting":true,"cpulimit":50,"unlimited":{"diskspace":true},
		"resources":{"cpu_milli":3000,"memory_bytes":1073741824,"disk_bytes":2147483648},
		"net":{"network":"lxcbr0","mac":"00:16:3e:00:00:01","addresses":["192.0.2.10/24"],"gateway":"192.0.2.1"},
		"binds":[{"source":"/srv/my files","mp":"/srv/files","id_ranges":"100000"}]}`,
		"lxc.cgroup2.cpuset.cpus, lxc.include, lxc.mount.entry"},
	{"backup.yaml", "shop", `{"template":"incus","hostname":"shop","description":"café","onboot":true,"nesting":true,"cpulimit":25,
		"resources":{"cpu_milli":2000,"memory_bytes":2000000000,"disk_bytes":10737418240},
		"net":{"network":"incusbr0","mac":"00:16:3e:00:00:01","addresses":["192.0.2.10"]},
		"volumes":[{"name":"my-data","mp":"/srv/data","size":2147483648}]}`,
		"device My_Data, device http, snapshot, user.secret"},
}

func TestConfigurationsAsPeopleSaveThem(t *testing.T) {
	forms := map[string]func(string) string{
		"clean":          func(s string) string { return s },
		"CRLF and BOM":   func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
		"blanks":         func(s string) string { return "\n" + strings.ReplaceAll(s, "\n", " \n\n") },
		"no last break":  strings.TrimSpace,
		"dotted netmask": strings.NewReplacer("10/24", "10/255.255.255.0").Replace,
		"comments": func(s string) string {
			return regexp.MustCompile(`(?m)^[^#[\n].*`).ReplaceAllString(s, "$0  # checked")
		},
		"quotes":  strings.NewReplacer("unprivileged: 1", "unprivileged:\u00a0\"1\"", "name = web", "name = 'web'").Replace,
		"Latin-1": func(s string) string { s, _ = charmap.ISO8859_1.NewEncoder().String(s); return s },
		"UTF-16": func(s string) string {
			s, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(s)
			return s
		},
	}
	for _, s := range samples {
		var want cluster.Spec
		in := json.NewDecoder(strings.NewReader(s.spec))
		in.DisallowUnknownFields()
		if err := in.Decode(&want); err != nil {
			t.Fatal(err)
		}
		for form, change := range forms {
			c, err := translate(change(sample(t, s.file)))
			if err != nil {
				t.Errorf("%s, %s: %v", s.file, form, err)
			} else if c.Name != s.name || !reflect.DeepEqual(c.Spec, want) || noted(c) != s.notes {
				t.Errorf("%s, %s: %s\n got %+v\nwant %+v\nnotes: %s", s.file, form, c.Name, c.Spec, want, noted(c))
			}
		}
	}
}

func TestLXCBeforeVersion3(t *testing.T) {
	c, err := translate("lxc.utsname = old\nlxc.network.type = veth\nlxc.network.link = br0\nlxc.network.hwaddr = 00:16:3e:xx:xx:xx\n" +
		"lxc.network.ipv4 = 192.0.2.1 255.255.0.0\nlxc.network.type = veth\nlxc.network.link = br1\nlxc.network.ipv4 = 10.0.0.1/8\n")
	if err != nil {
		t.Fatal(err)
	}
	all := c.Spec.Net.All()
	if got := all[0].String() + " " + all[1].String(); got != "eth0,network=br0,ip=192.0.2.1/16 eth1,network=br1,ip=10.0.0.1/8" || !c.Spec.Privileged || c.Name != "old" {
		t.Errorf("%s, %+v", got, c)
	}
}

func TestRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"ONBOOT=yes\n":                                           "import-openvz",
		"rootfs: x\nmemory: lots\n":                              `line 2: memory="lots"`,
		"rootfs: x\narch: arm64\n":                               "only x86",
		"rootfs: x\nwhat is this\n":                              "line 2",
		"rootfs: x\nmp0: local:1,size=1G\n":                      "mp=DIR",
		"rootfs: x\nnet0: ip=10.0.0.1/255.0.255.0\n":             "not a netmask",
		"lxc.idmap = u 0 100000\n":                               "three numbers",
		"config:\n  limits.cpu: 1\ndevices: {}\n":                "--expanded",
		"container:\n  type: virtual-machine\n":                  "virtual machine",
		strings.Repeat("lxc.cap.drop = x\n", maxSettings+1):      "more than 2000",
		"rootfs: x\n" + strings.Repeat("#########\n", MaxConfig): "larger than",
	} {
		if _, err := translate(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v; want %q", text, err, want)
		}
	}
}

func TestWhatProxmoxTakes(t *testing.T) {
	c, err := translate("rootfs: x\ncpulimit: 0.3333\nlxc.mount.entry: /a a none bind\nlxc.mount.entry:\nlxc.environment.runtime: PASSWORD=hunter2\nnet0: name=eth0,rate=0.1234\n")
	if err != nil || c.Spec.CPULimit != 34 || c.Spec.Binds != nil || c.Spec.Net.Rate != 1035155 || strings.Contains(fmt.Sprint(c.Notes), "hunter2") {
		t.Errorf("%+v, %v", c, err)
	}
}

func FuzzConfiguration(f *testing.F) {
	for _, s := range samples {
		f.Add(sample(f, s.file))
	}
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := translate(text); err == nil {
			if err := c.Spec.WithDefaults().Validate(); err != nil {
				t.Error(err)
			}
		}
	})
}

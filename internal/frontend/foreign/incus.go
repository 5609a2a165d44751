package foreign

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v2"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// instance is what 'incus config show' prints, and a part of an export's backup.yaml.
type instance struct {
	Name, Type, Architecture, Description string
	Ephemeral                             bool
	Config                                map[string]string
	Devices                               map[string]map[string]string
	// These include the profiles.
	ExpandedConfig  map[string]string            `yaml:"expanded_config"`
	ExpandedDevices map[string]map[string]string `yaml:"expanded_devices"`
}

func (c *Container) parseIncus(text string) error {
	var file struct {
		Shown               instance `yaml:",inline"`
		Container, Instance *instance
		Snapshots           []struct{ Name string }
	}
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		return fmt.Errorf("%.300s; give the output of 'incus config show --expanded' with --conf", err)
	}
	in := cmp.Or(file.Container, file.Instance, &file.Shown)
	if in.ExpandedConfig != nil || in.ExpandedDevices != nil {
		in.Config, in.Devices = in.ExpandedConfig, in.ExpandedDevices
	}
	count := len(in.Config)
	for _, d := range in.Devices {
		count += len(d) + 1
	}
	switch {
	case count > maxSettings:
		return errTooManySettings
	case in.Type == "virtual-machine":
		return errors.New("it is a virtual machine; only containers can be imported")
	case !slices.ContainsFunc(slices.Collect(maps.Values(in.Devices)), func(d map[string]string) bool { return d["path"] == "/" }):
		return errors.New("it has no root disk, so its profiles are missing; give the output of 'incus config show --expanded' with --conf")
	}
	arch := Setting{Parameter: "architecture", Value: in.Architecture}
	if err := c.setArchitecture(arch); err != nil {
		return arch.invalid(err)
	}
	if in.Name != "" {
		c.SetName(Setting{Parameter: "name", Value: in.Name})
		c.setHostname(Setting{Parameter: "name", Value: in.Name})
	}
	c.setEphemeral(Setting{Parameter: "ephemeral", Value: strconv.FormatBool(in.Ephemeral)})
	c.Spec.OnBoot, c.Spec.Privileged = true, isTrue(in.Config["security.privileged"])
	c.set(Setting{Parameter: "description", Value: in.Description}, func(s *cluster.Spec) { s.Description = in.Description })
	for _, key := range slices.Sorted(maps.Keys(in.Config)) {
		if s := (Setting{Parameter: key, Value: strings.TrimSpace(in.Config[key])}); s.Value != "" {
			if err := c.incusSetting(s); err != nil {
				return s.invalid(err)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(in.Devices)) {
		if err := c.incusDevice(name, in.Devices[name], in.Config); err != nil {
			return err
		}
	}
	for _, s := range file.Snapshots {
		c.Note(Setting{Parameter: "snapshot", Value: s.Name}, "snapshots are not imported")
	}
	return nil
}

var quantityRE = regexp.MustCompile(`^([0-9]+) ?([kKMGT]?)(i?)(B|bit|)$`)

// quantity reads bytes or bits as Incus writes them: GB is a power of ten, and GiB one of two.
func quantity(v string) (uint64, error) {
	m := quantityRE.FindStringSubmatch(v)
	if m == nil {
		return 0, errors.New("not a size such as 2GiB")
	}
	n, err := strconv.ParseUint(m[1], 10, 50)
	base := map[string]uint64{"": 1000, "i": 1024}[m[3]]
	for range slices.Index([]string{"", "K", "M", "G", "T"}, strings.ToUpper(m[2])) {
		n = min(n*base, cluster.MaxBytes+1)
	}
	if err != nil || n > cluster.MaxBytes {
		return 0, errors.New("too large")
	}
	return n, nil
}

var allowanceRE = regexp.MustCompile(`^([0-9]+)ms/([0-9]+)ms$`)

var interfaceKeyRE = regexp.MustCompile(`^volatile\..+\.(hwaddr|name)$`)

func (c *Container) incusSetting(s Setting) (err error) {
	switch key := s.Parameter; {
	case key == "security.privileged", interfaceKeyRE.MatchString(key): // these are read elsewhere
	case key == "volatile.idmap.current", key == "volatile.idmap.next": // in this order; one that has never run has only the second
		if c.IDs == nil {
			c.IDs, err = incusIDs(s.Value)
		}
		return err
	case key == "volatile.apply_template":
		c.templated = true
	case key == "limits.memory" && strings.HasSuffix(s.Value, "%"):
		c.Note(s, "a share of its host's memory; give --ram")
	case key == "limits.memory":
		return c.setNumber(s, quantity, setMemory)
	case key == "limits.cpu" && cluster.AllDigits(s.Value):
		return c.setNumber(s, cli.ParseThousandths, setCPUs)
	case key == "limits.cpu":
		return c.setCPUSet(s)
	case key == "limits.cpu.allowance" && allowanceRE.MatchString(s.Value):
		return c.setNumber(s, func(v string) (uint64, error) { return percentOfCPU(allowanceRE.ReplaceAllString(v, "$1 $2")) },
			func(spec *cluster.Spec, n uint64) { spec.CPULimit = n })
	case key == "limits.cpu.allowance":
		return c.setNumber(s, func(v string) (uint64, error) { return cli.ParseCount(strings.TrimSuffix(v, "%")) }, setWeight)
	case key == "limits.processes":
		return c.setNumber(s, cli.ParseCount, func(spec *cluster.Spec, n uint64) { spec.NumProc = n })
	case key == "boot.autostart" && s.Value == "last-state":
	case key == "boot.autostart":
		c.Autostart = isTrue(s.Value)
		return c.setSwitch(s, func(spec *cluster.Spec, on bool) { spec.OnBoot = on })
	case key == "boot.autostart.priority" && cluster.AllDigits(s.Value):
		return c.setNumber(s, cli.ParseCount, func(spec *cluster.Spec, n uint64) { spec.BootOrder = n })
	case key == "boot.autorestart": // Incus does not tell a poweroff from a crash
		return c.setSwitch(s, func(spec *cluster.Spec, on bool) {
			if on {
				spec.Restart = cluster.RestartAlways
			}
		})
	case key == "security.nesting":
		return c.setSwitch(s, func(spec *cluster.Spec, on bool) { spec.Nesting = on })
	case key == "security.protection.delete":
		return c.setSwitch(s, func(spec *cluster.Spec, on bool) { spec.Protect = on })
	default:
		return c.byTable("incus", key, s)
	}
	return nil
}

func (c *Container) incusDevice(name string, device, config map[string]string) (err error) {
	s, left := Setting{Parameter: "device " + name, Value: device["type"]}, maps.Clone(device)
	take := func(key string) string {
		delete(left, key)
		return device[key]
	}
	kind := take("type")
	switch kind {
	case "disk":
		err = c.incusDisk(s, name, take)
	case "nic":
		err = c.incusInterface(s, name, take, config)
	case "unix-char", "unix-block":
		source, inGuest := take("source"), take("path")
		c.addDevice(s, cmp.Or(source, inGuest), cmp.Or(inGuest, source), isOptional(take))
		kind = "unix"
	default:
		return c.byTable("incus device", kind, s)
	}
	for _, key := range slices.Sorted(maps.Keys(left)) {
		err = cmp.Or(err, c.byTable("incus "+kind, key, Setting{Parameter: s.Parameter + " " + key, Value: left[key]}))
	}
	if err != nil {
		return s.invalid(err)
	}
	return nil
}

func isOptional(take func(string) string) bool { return !isTrue(cmp.Or(take("required"), "true")) }

func (c *Container) incusDisk(s Setting, name string, take func(string) string) (err error) {
	d, pool, source := Disk{Setting: s, Name: name, MountPoint: path.Clean("/" + take("path"))}, take("pool"), take("source")
	if size := take("size"); size != "" {
		if d.Bytes, err = quantity(size); err != nil {
			return err
		}
	}
	m := hostMount{Setting: s, Bind: cluster.Bind{Source: path.Clean(source), MountPoint: d.MountPoint, ReadOnly: isTrue(take("readonly"))}, optional: isOptional(take)}
	if isTrue(take("shift")) {
		m.own = shiftedBy(0)
	}
	switch {
	case d.MountPoint == "/":
		c.set(s, func(spec *cluster.Spec) { setDisk(spec, d.Bytes) })
	case pool != "" || strings.HasPrefix(source, "/dev/") || strings.HasPrefix(source, "ceph:"):
		c.Disks = append(c.Disks, d)
	default:
		c.addBind(m)
		return nil
	}
	if m.ReadOnly {
		c.Note(Setting{Parameter: s.Parameter + " readonly", Value: "true"}, "volumes are writable")
	}
	return nil
}

func (c *Container) incusInterface(s Setting, name string, take func(string) string, config map[string]string) (err error) {
	volatile := "volatile." + name + "."
	n := NIC{Setting: s, Name: cmp.Or(take("name"), config[volatile+"name"], name), Bridge: cmp.Or(take("network"), take("parent"))}
	if kind := take("nictype"); kind != "" && kind != "bridged" {
		c.Note(Setting{Parameter: s.Parameter + " nictype", Value: kind}, "every interface is a veth here")
	}
	if mac := cmp.Or(take("hwaddr"), config[volatile+"hwaddr"]); mac != "" {
		err = n.setMAC(mac)
	}
	if vlan := take("vlan"); vlan != "" && vlan != "none" {
		err = cmp.Or(err, n.setVLAN(vlan))
	}
	for _, address := range splitList(take("ipv4.address") + "," + take("ipv6.address")) {
		if address != "none" {
			err = cmp.Or(err, n.addAddress(address))
		}
	}
	if rate := take("limits.max"); rate != "" && err == nil {
		n.Rate, err = quantity(rate)
	}
	c.NICs = append(c.NICs, n)
	return err
}

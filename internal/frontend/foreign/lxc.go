package foreign

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// oldKeys are the names before LXC 3.
var oldKeys = map[string]string{
	"lxc.utsname": "lxc.uts.name", "lxc.id_map": "lxc.idmap", "lxc.rootfs": "lxc.rootfs.path", "lxc.mount": "lxc.mount.fstab",
	"lxc.init_cmd": "lxc.init.cmd", "lxc.init_uid": "lxc.init.uid", "lxc.init_gid": "lxc.init.gid",
	"lxc.aa_profile": "lxc.apparmor.profile", "lxc.aa_allow_incomplete": "lxc.apparmor.allow_incomplete", "lxc.se_context": "lxc.selinux.context",
	"lxc.seccomp": "lxc.seccomp.profile", "lxc.console": "lxc.console.path", "lxc.devttydir": "lxc.tty.dir", "lxc.tty": "lxc.tty.max", "lxc.pts": "lxc.pty.max",
	"lxc.haltsignal": "lxc.signal.halt", "lxc.rebootsignal": "lxc.signal.reboot", "lxc.stopsignal": "lxc.signal.stop",
	"lxc.loglevel": "lxc.log.level", "lxc.logfile": "lxc.log.file", "ipv4": "ipv4.address", "ipv6": "ipv6.address",
}

var netKeyRE = regexp.MustCompile(`^lxc\.net(?:work)?(?:\.([0-9]+))?\.([a-z].*)$`)

var trailingCommentRE = regexp.MustCompile(`\s+#\s.*`)

// settingOf drops the blanks and quotes around a value, and a comment after it unless the value is free text.
func settingOf(key, value string, line int) Setting {
	key = strings.TrimSpace(key)
	if key != "description" && cmp.Or(oldKeys[key], key) != "lxc.init.cmd" {
		value = trailingCommentRE.ReplaceAllString(value, "")
	}
	if value = strings.TrimSpace(value); len(value) > 1 && strings.ContainsAny(value[:1], `"'`) && value[0] == value[len(value)-1] {
		value = value[1 : len(value)-1]
	}
	return Setting{key, value, line}
}

// withRaw adds a setting of LXC. One without a value clears the earlier ones.
func withRaw(settings []Setting, s Setting) []Setting {
	if s.Value != "" {
		return append(settings, s)
	}
	return slices.DeleteFunc(settings, func(o Setting) bool {
		return o.Parameter == s.Parameter || strings.HasPrefix(o.Parameter, s.Parameter+".")
	})
}

// parseLXC reads the file that lxc.container.conf(5) describes.
func (c *Container) parseLXC(text string) error {
	var settings []Setting
	number := 0
	for line := range strings.Lines(text) {
		if line, number = strings.TrimSpace(line), number+1; line == "" || line[0] == '#' {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok {
			return fmt.Errorf("line %d: %.40q is not KEY = VALUE; remove it, or put # before it", number, line)
		}
		if settings = withRaw(settings, settingOf(key, value, number)); len(settings) > maxSettings {
			return errTooManySettings
		}
	}
	c.Spec.Privileged = true
	first := []string{"lxc.idmap", "lxc.id_map", "lxc.rootfs.path", "lxc.rootfs"} // others depend on these
	slices.SortStableFunc(settings, func(a, b Setting) int { return rank(a, first...) - rank(b, first...) })
	var numbers []string // of c.NICs
	for _, s := range settings {
		var err error
		if m := netKeyRE.FindStringSubmatch(s.Parameter); m != nil {
			at := slices.Index(numbers, m[1])
			if m[1] == "" && m[2] != "type" { // before LXC 3, each type began an interface
				at = len(numbers) - 1
			}
			if at < 0 || m[1] == "" && m[2] == "type" {
				at, numbers = len(numbers), append(numbers, m[1])
				name := cmp.Or(m[1], strconv.Itoa(at))
				c.NICs = append(c.NICs, NIC{Setting: Setting{Parameter: "lxc.net." + name}, Name: "eth" + name})
			}
			err = c.lxcInterface(&c.NICs[at], m[2], s)
		} else {
			err = c.lxcSetting(s)
		}
		if err != nil {
			return s.invalid(err)
		}
	}
	c.NICs = slices.DeleteFunc(c.NICs, func(n NIC) bool { return n.Value == "empty" || n.Value == "none" })
	return nil
}

func (c *Container) lxcInterface(n *NIC, key string, s Setting) error {
	switch key = cmp.Or(oldKeys[key], key); key {
	case "type":
		if n.Value = s.Value; s.Value != "veth" && s.Value != "empty" {
			c.Note(s, "every interface is a veth here")
		}
	case "name":
		n.Name = s.Value
	case "link":
		n.Bridge = s.Value
	case "hwaddr":
		if !strings.ContainsAny(s.Value, "xX") { // else LXC draws one at each start
			return n.setMAC(s.Value)
		}
	case "vlan.id", "veth.vlan.id":
		return n.setVLAN(s.Value)
	case "ipv4.address", "ipv6.address":
		fields := append(strings.Fields(s.Value), "", "") // the second is the broadcast address
		if strings.HasPrefix(fields[1], "255.") && !strings.Contains(fields[0], "/") {
			fields[0] += "/" + fields[1]
		}
		return n.addAddress(fields[0])
	case "ipv4.gateway", "ipv6.gateway":
		if s.Value != "auto" && s.Value != "dev" {
			return n.addGateway(s.Value)
		}
		c.Note(s, "it gets the gateway of its network")
	default:
		return c.byTable("lxc net", key, s)
	}
	return nil
}

// limit reads a limit of a cgroup; 0: none.
func limit(parse func(string) (uint64, error)) func(string) (uint64, error) {
	return func(v string) (uint64, error) {
		if v == "max" || v == "-1" {
			return 0, nil
		}
		return parse(v)
	}
}

func bytesOf(v string) (uint64, error) { return cluster.ParseSize(v, cli.Byte) }

// percentOfCPU reads cpu.max: QUOTA [PERIOD].
func percentOfCPU(v string) (uint64, error) {
	fields := append(strings.Fields(v), "100000", "")
	quota, err := limit(cli.ParseCount)(fields[0])
	period, periodErr := cli.ParseCount(fields[1])
	if err != nil || periodErr != nil || period == 0 || max(quota, period) > 1<<40 {
		return 0, errors.New("not a quota and a period")
	}
	return (100*quota + period - 1) / period, nil
}

var stockIncludeRE = regexp.MustCompile(`^/usr/share/lxc/config/([a-z]+\.)?(common|userns|nesting)\.conf$`)

func (c *Container) lxcSetting(s Setting) error {
	switch key := cmp.Or(oldKeys[s.Parameter], s.Parameter); key {
	case "lxc.arch":
		return c.setArchitecture(s)
	case "lxc.uts.name":
		c.SetName(s)
		c.setHostname(s)
	case "lxc.idmap":
		c.Spec.Privileged = false
		return c.IDs.add(strings.Fields(s.Value)...)
	case "lxc.include":
		if m := stockIncludeRE.FindStringSubmatch(s.Value); m == nil {
			c.Note(s, "included files are not read; give their settings as parameters")
		} else if m[2] == "nesting" {
			c.set(s, func(spec *cluster.Spec) { spec.Nesting = true })
		}
	case "lxc.init.cmd":
		c.setInit(s)
	case "lxc.start.auto":
		c.Autostart = isTrue(s.Value)
		return c.setSwitch(s, func(spec *cluster.Spec, on bool) { spec.OnBoot = on })
	case "lxc.ephemeral":
		c.setEphemeral(s)
	case "lxc.mount.entry":
		return c.lxcMount(s)
	case "lxc.cgroup2.memory.max", "lxc.cgroup.memory.limit_in_bytes":
		return c.setNumber(s, limit(bytesOf), setMemory)
	case "lxc.cgroup2.memory.swap.max":
		if s.Value == "max" {
			s.Value = strconv.Itoa(cluster.MaxBytes)
		}
		return c.setNumber(s, bytesOf, func(spec *cluster.Spec, n uint64) { spec.SwapBytes = n })
	case "lxc.cgroup2.cpu.max":
		return c.setNumber(s, percentOfCPU, func(spec *cluster.Spec, n uint64) { spec.CPULimit = n })
	case "lxc.cgroup2.cpu.weight":
		return c.setNumber(s, cli.ParseCount, setWeight)
	case "lxc.cgroup.cpu.shares":
		return c.setNumber(s, cli.ParseCount, func(spec *cluster.Spec, n uint64) { spec.CPUUnits = min(n, 1<<18) * 1000 / 1024 })
	case "lxc.cgroup2.pids.max", "lxc.cgroup.pids.max":
		return c.setNumber(s, limit(cli.ParseCount), func(spec *cluster.Spec, n uint64) { spec.NumProc = cmp.Or(n, cluster.MaxNumProc) })
	case "lxc.cgroup2.cpuset.cpus", "lxc.cgroup.cpuset.cpus":
		return c.setCPUSet(s)
	case "lxc.rootfs.path":
		c.Root = s
	case "lxc.mount.auto":
		if strings.Contains(s.Value, ":rw") || strings.Contains(s.Value, "-full") {
			c.Note(s, "a container can write only to its own parts of /proc and /sys")
		}
	default:
		return c.byTable("lxc", key, s)
	}
	return nil
}

func (c *Container) setEphemeral(s Setting) {
	if c.Ephemeral = isTrue(s.Value); c.Ephemeral {
		c.Note(s, "a container is kept when it stops")
	}
}

func (c *Container) setInit(s Setting) {
	if strings.ContainsAny(s.Value, `"'\`) {
		c.Note(s, "--init is split at blanks, and has no quoting")
	} else {
		c.set(s, func(spec *cluster.Spec) { spec.Init = strings.Fields(s.Value) })
	}
}

// setCPUSet takes the number of CPUs in a list: their numbers mean nothing on another host.
func (c *Container) setCPUSet(s Setting) error {
	var count uint64
	for part := range strings.SplitSeq(s.Value, ",") {
		from, to, _ := strings.Cut(strings.TrimSpace(part), "-")
		low, err := strconv.ParseUint(from, 10, 16)
		high, highErr := strconv.ParseUint(cmp.Or(to, from), 10, 16)
		if err != nil || highErr != nil || high < low {
			return errors.New("not a list of CPUs such as 0-3,8")
		}
		count += high - low + 1
	}
	if c.set(s, func(spec *cluster.Spec) { setCPUs(spec, 1000*count) }) {
		c.Note(s, "taken as --cpus %d; --cpumask pins it to CPUs of its node", count)
	}
	return nil
}

// UnescapeMount decodes a field of fstab or mountinfo.
var UnescapeMount = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace

// lxcMount reads a line of fstab. Its mount point is relative to the root, or has the root's path before it.
func (c *Container) lxcMount(s Setting) error {
	fields := strings.Fields(s.Value)
	if len(fields) < 4 {
		return errors.New("not SOURCE TARGET TYPE OPTIONS")
	}
	source, target, options := UnescapeMount(fields[0]), UnescapeMount(fields[1]), strings.Split(fields[3], ",")
	has := func(any ...string) bool {
		return slices.ContainsFunc(options, func(o string) bool { return slices.Contains(any, o) })
	}
	if path.IsAbs(target) {
		root := strings.TrimSuffix(c.Root.Value[strings.LastIndex(c.Root.Value, ":")+1:], "/")
		rest, inside := strings.CutPrefix(target, root+"/")
		if root == "" || !inside {
			_, rest, inside = strings.Cut(target, "/rootfs/")
		}
		if !inside {
			c.Note(s, "LXC ignores a mount point that is not in the container's root, and so does the import")
			return nil
		}
		target = rest
	}
	target = path.Clean("/" + target)
	m := hostMount{Setting: s, Bind: cluster.Bind{Source: path.Clean(source), MountPoint: target}, optional: has("optional")}
	var others []string
	for _, o := range options {
		switch key, value, _ := strings.Cut(o, "="); key {
		case "ro", "rw":
			m.ReadOnly = key == "ro"
		case "idmap":
			m.own, m.unknown = shiftedBy(0), value != "container"
		case "bind", "optional", "create", "defaults", "nodev", "relatime", "private", "rprivate":
		case "rbind":
			others = append(others, "the mounts below it")
		default:
			others = append(others, o)
		}
	}
	inDev := Within(target, "/dev")
	switch {
	case source == "/dev/net" && target == source: // the usual way to give it tun
		c.addDevice(s, "/dev/net/tun", "/dev/net/tun", m.optional)
	case target == "/", inDev && has("create=dir"):
		c.Note(s, "the node provides the root and /dev; --device passes in single devices")
	case has("relative"), has("create=file") && !inDev:
		c.Foreign = append(c.Foreign, target)
		c.Note(s, "only directories of the node can be mounted"+leftOut, target)
	case has("bind", "rbind"):
		if c.addBind(m); len(others) > 0 && !inDev {
			c.Note(s, "it is mounted without %s", strings.Join(others, ", "))
		}
		if m.ReadOnly && inDev {
			c.Note(s, "the guest can write to a device")
		}
	case strings.HasPrefix(source, "/dev/"):
		if c.Disks = append(c.Disks, Disk{Setting: s, Name: target, MountPoint: target}); m.ReadOnly || len(others) > 0 {
			c.Note(s, "volumes are writable, and the node chooses their options")
		}
	default:
		c.Note(s, "only bind mounts and volumes are imported; put it into the guest's /etc/fstab")
	}
	return nil
}

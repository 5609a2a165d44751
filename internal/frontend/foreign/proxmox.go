package foreign

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var (
	pctLineRE = regexp.MustCompile(`^(?:(lxc\.[A-Za-z0-9_.-]+)\s*[:=]|([a-z][a-z_]*[0-9]*)\s*:)(.*)$`)
	decimalRE = regexp.MustCompile(`^\+?[0-9]{0,20}\.?[0-9]{0,40}([eE][-+]?[0-9]{1,2})?$`)
	sectionRE = regexp.MustCompile(`^\[(.+)\]$`)
)

// parseProxmox reads the file that pct.conf(5) describes. Comments are the description, and sections are snapshots or pending changes.
func (c *Container) parseProxmox(text string) error {
	var settings, raw []Setting
	var comments []string
	inSection, number := false, 0
	for line := range strings.Lines(text) {
		line, number = strings.TrimSpace(line), number+1
		m, section := pctLineRE.FindStringSubmatch(line), sectionRE.FindStringSubmatch(line)
		switch {
		case section != nil:
			inSection = true
			c.Note(Setting{Parameter: "section", Value: section[1]}, "snapshots and pending changes are not imported")
		case inSection || line == "":
		case line[0] == '#':
			comments = append(comments, line[1:])
		case m == nil:
			return fmt.Errorf("line %d: %.40q is not KEY: VALUE; remove it, or put # before it", number, line)
		case m[1] != "":
			raw = withRaw(raw, settingOf(m[1], m[3], number))
		default: // the last one counts
			settings = append(slices.DeleteFunc(settings, func(s Setting) bool { return s.Parameter == m[2] }), settingOf(m[2], m[3], number))
		}
		if len(settings)+len(raw) > maxSettings {
			return errTooManySettings
		}
	}
	c.Spec.Privileged = true
	setMemory(&c.Spec, 512<<20)
	// What depends on being unprivileged must come after that.
	slices.SortStableFunc(settings, func(a, b Setting) int { return rank(a, "unprivileged") - rank(b, "unprivileged") })
	if len(comments) > 0 {
		settings = slices.Insert(settings, 0, Setting{Parameter: "description", Value: strings.Join(comments, "\n")})
	}
	for _, s := range settings {
		if err := c.pctSetting(s); err != nil {
			return s.invalid(err)
		}
	}
	for _, s := range raw {
		if err := c.lxcSetting(s); err != nil {
			return s.invalid(err)
		}
	}
	if !c.Spec.Privileged && c.IDs == nil {
		c.IDs = shiftedBy(100000)
	}
	return nil
}

// maxSettings bounds the time that a configuration takes.
const maxSettings = 2000

var errTooManySettings = fmt.Errorf("it has more than %d settings", maxSettings)

func rank(s Setting, first ...string) int {
	if slices.Contains(first, s.Parameter) {
		return 0
	}
	return 1
}

func mebibytes(v string) (uint64, error) { return cluster.ParseSize(v, cli.MiB) }

// scaled reads a number with any decimals, and rounds its product with factor up.
func scaled(factor int64) func(string) (uint64, error) {
	return func(v string) (uint64, error) {
		n, ok := new(big.Rat), decimalRE.MatchString(v)
		if ok {
			_, ok = n.SetString(v)
		}
		if !ok {
			return 0, errors.New("not a number such as 1.5")
		}
		product, _ := n.Mul(n, big.NewRat(factor, 1)).Float64()
		return uint64(min(math.Ceil(product), 1<<60)), nil
	}
}

func (c *Container) pctSetting(s Setting) error {
	switch key := strings.TrimRight(s.Parameter, "0123456789"); key {
	case "arch":
		return c.setArchitecture(s)
	case "hostname":
		c.SetName(s)
		c.setHostname(s)
	case "description":
		if text, err := url.PathUnescape(s.Value); err == nil {
			s.Value = cli.ToUTF8(text)
		}
		c.set(s, func(spec *cluster.Spec) { spec.Description = strings.TrimSpace(s.Value) })
	case "memory":
		return c.setNumber(s, mebibytes, setMemory)
	case "swap":
		return c.setNumber(s, mebibytes, func(spec *cluster.Spec, n uint64) { spec.SwapBytes = n })
	case "cores":
		return c.setNumber(s, cli.ParseThousandths, setCPUs)
	case "cpulimit":
		return c.setNumber(s, scaled(100), func(spec *cluster.Spec, n uint64) { spec.CPULimit = n })
	case "cpuunits":
		return c.setNumber(s, cli.ParseCount, setWeight)
	case "onboot":
		c.Autostart = isTrue(s.Value)
		return c.setSwitch(s, func(spec *cluster.Spec, on bool) { spec.OnBoot = on })
	case "unprivileged":
		return c.setSwitch(s, func(spec *cluster.Spec, on bool) { spec.Privileged = !on })
	case "protection":
		return c.setSwitch(s, func(spec *cluster.Spec, on bool) { spec.Protect = on })
	case "tags":
		tags := strings.FieldsFunc(s.Value, func(r rune) bool { return r == ';' || r == ',' || r == ' ' })
		c.set(s, func(spec *cluster.Spec) { spec.Tags = slices.Compact(slices.Sorted(slices.Values(tags))) })
	case "nameserver":
		c.set(s, func(spec *cluster.Spec) { spec.Net.Nameserver = splitList(s.Value) })
	case "searchdomain":
		c.set(s, func(spec *cluster.Spec) { spec.Net.Search = splitList(s.Value) })
	case "entrypoint":
		c.setInit(s)
	case "startup":
		return eachOption(s, "order", c.pctStartup)
	case "features":
		return eachOption(s, "", c.pctFeature)
	case "rootfs", "mp":
		return c.pctMount(s)
	case "net":
		return c.pctInterface(s)
	case "dev":
		return eachOption(s, "path", func(key string, o Setting) error {
			if key != "path" {
				return c.byTable("pct dev", key, o)
			}
			c.addDevice(s, o.Value, o.Value, false)
			return nil
		})
	default:
		return c.byTable("pct", key, s)
	}
	return nil
}

func splitList(v string) []string {
	return strings.FieldsFunc(v, func(r rune) bool { return strings.ContainsRune(" \t,;", r) })
}

// eachOption visits the parts of KEY=VALUE,... A part without a key has the one called bare.
func eachOption(s Setting, bare string, visit func(key string, option Setting) error) error {
	parts := strings.Split(s.Value, ",")
	if len(parts) > 64 {
		return errors.New("it has more than 64 options")
	}
	for _, part := range parts {
		key, value, ok := strings.Cut(part, "=")
		if !ok {
			key, value = bare, part
		}
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if key == "" && value != "" {
			return fmt.Errorf("%.40q is not KEY=VALUE", value)
		}
		if value == "" {
			continue
		}
		if err := visit(key, Setting{Parameter: s.Parameter + " " + key, Value: value}); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// pctStartup reverses the order: there a lower number starts first, and here a higher one. In both, containers without one are last.
func (c *Container) pctStartup(key string, o Setting) error {
	const last = 10000
	if key != "order" {
		return c.byTable("pct startup", key, o)
	}
	return c.setNumber(o, cli.ParseCount, func(spec *cluster.Spec, n uint64) { spec.BootOrder = last - min(n, last-1) })
}

func (c *Container) pctFeature(key string, o Setting) error {
	switch {
	case o.Value == "0":
	case key == "nesting":
		return c.setSwitch(o, func(spec *cluster.Spec, on bool) { spec.Nesting = on })
	case key == "fuse":
		c.addDevice(o, "/dev/fuse", "/dev/fuse", false)
	default:
		return c.byTable("pct features", key, o)
	}
	return nil
}

func (c *Container) pctMount(s Setting) error {
	d, b := Disk{Setting: s, Name: s.Parameter}, hostMount{Setting: s}
	err := eachOption(s, "volume", func(key string, o Setting) (err error) {
		switch key {
		case "volume":
			b.Source = o.Value
		case "mp":
			d.MountPoint = path.Clean("/" + o.Value)
		case "size":
			d.Bytes, err = cluster.ParseSize(o.Value, cli.Byte)
		case "backup":
			d.Backup, err = parseBool(o.Value)
		case "ro":
			b.ReadOnly, err = parseBool(o.Value)
		case "shared":
			b.Shared, err = parseBool(o.Value)
		case "idmap":
			b.own, err = pctMountIDs(o.Value)
		default:
			if key != "acl" || !isTrue(o.Value) {
				return c.byTable("pct mount", key, o)
			}
		}
		return err
	})
	isBind := strings.HasPrefix(b.Source, "/") && !strings.HasPrefix(b.Source, "/dev/")
	switch {
	case err != nil:
		return err
	case s.Parameter == "rootfs":
		c.set(s, func(spec *cluster.Spec) { setDisk(spec, d.Bytes) })
	case cmp.Or(d.MountPoint, "/") == "/" || b.Source == "":
		return errors.New("it needs a volume and mp=DIR")
	case isBind:
		b.Source, b.MountPoint = path.Clean(b.Source), d.MountPoint
		c.addBind(b)
		c.PctBinds = append(c.PctBinds, b.MountPoint)
	default:
		d.Backup = d.Backup && !strings.HasPrefix(b.Source, "/") // vzdump holds no device's files
		c.Disks = append(c.Disks, d)
	}
	if b.ReadOnly && !isBind {
		c.Note(Setting{Parameter: s.Parameter + " ro", Value: "1"}, "volumes are writable")
	}
	if b.own != nil && !isBind {
		c.Note(Setting{Parameter: s.Parameter + " idmap", Value: b.own.ranges()}, "a volume has no map here: its files have the owners that the source shows")
	}
	return nil
}

// pctMountIDs reads passthrough, or u|g:GUEST:DISK:COUNT joined by semicolons.
func pctMountIDs(v string) (m IDMap, _ error) {
	if v == "passthrough" {
		return shiftedBy(0), nil
	}
	for part := range strings.SplitSeq(v, ";") {
		if err := m.add(strings.Split(strings.TrimSpace(part), ":")...); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func (c *Container) pctInterface(s Setting) error {
	n := NIC{Setting: s, Name: "eth" + strings.TrimPrefix(s.Parameter, "net")}
	err := eachOption(s, "", func(key string, o Setting) (err error) {
		switch {
		case key == "name":
			n.Name = o.Value
		case key == "bridge":
			n.Bridge = o.Value
		case key == "hwaddr":
			return n.setMAC(o.Value)
		case key == "tag":
			return n.setVLAN(o.Value)
		case o.Value == "manual", o.Value == "0":
		case key == "ip6" && (o.Value == "auto" || o.Value == "dhcp"):
			c.Note(o, "the cluster does not manage SLAAC or DHCPv6; give the address")
		case key == "ip" || key == "ip6":
			return n.addAddress(o.Value)
		case key == "gw" || key == "gw6":
			return n.addGateway(o.Value)
		case key == "rate": // in MiB per second
			n.Rate, err = scaled(8 << 20)(o.Value)
		default:
			n.filtered = n.filtered || key == "firewall" && isTrue(o.Value)
			return c.byTable("pct net", key, o)
		}
		return err
	})
	c.NICs = append(c.NICs, n)
	return err
}

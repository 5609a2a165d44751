// Package foreign translates the configuration of a Proxmox, LXC or Incus container into this cluster's parameters. It only parses: nothing
// is executed, expanded or included.
package foreign

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// MaxConfig is the size of a configuration, in bytes.
const MaxConfig = 1 << 20

// Format names the program that a configuration is for.
type Format string

// The formats.
const (
	Proxmox Format = "proxmox"
	LXC     Format = "lxc"
	Incus   Format = "incus" // and LXD
)

// Container is a translated configuration.
type Container struct {
	Format Format
	Name   string // empty if it has none that is valid here
	// Spec lacks the interfaces, volumes and bind mounts. [Container.Complete] adds them.
	Spec      cluster.Spec
	NICs      []NIC
	Disks     []Disk
	Foreign   []string // mount points whose files belong to the host, while they are mounted
	PctBinds  []string // those of them that 'pct mount' mounts
	IDs       IDMap
	Root      Setting // lxc.rootfs.path
	Autostart bool    // its host is told to start it at boot
	Ephemeral bool    // its host deletes it when it stops
	Notes     []Note

	Optional map[string]Setting // mount points and devices without which it starts too
	Unmapped []cluster.Bind     // those for which it is not known which owners the guest saw

	binds     []hostMount
	templated bool // its host is yet to write its name into its files
	running   bool // see Observe
}

// Setting is a line of a configuration.
type Setting struct {
	Parameter string `json:"parameter"`
	Value     string `json:"value"`
	line      int    // 0: not known
}

// Note is a setting without an equivalent, or with only a rough one.
type Note struct {
	Setting
	Reason string `json:"reason"`
}

var (
	yamlRE = regexp.MustCompile(`(?m)^(container|instance|config|devices|expanded_config):\s*(\{\})?\s*(#.*)?$`)
	pctRE  = regexp.MustCompile(`(?m)^[ \t]*rootfs[ \t]*:`)
	lxcRE  = regexp.MustCompile(`(?m)^[ \t]*lxc\.[a-z0-9_.]+[ \t]*=`)
)

// Parse detects the format of a configuration, and translates it.
func Parse(raw []byte) (*Container, error) {
	text, err := cli.ReadText(bytes.NewReader(raw), MaxConfig)
	if err != nil {
		return nil, err
	}
	text = cli.ToUTF8(text)
	c := &Container{Optional: map[string]Setting{}, Spec: cluster.Spec{Unlimited: cluster.Unlimited{CPU: true, Memory: true, Disk: true}}}
	var parse func(string) error
	switch {
	case yamlRE.MatchString(text):
		c.Format, parse = Incus, c.parseIncus
	case pctRE.MatchString(text):
		c.Format, parse = Proxmox, c.parseProxmox
	case lxcRE.MatchString(text):
		c.Format, parse = LXC, c.parseLXC
	default:
		return nil, errors.New("not the configuration of a Proxmox, LXC or Incus container; for OpenVZ, use import-openvz")
	}
	c.Spec.Template = string(c.Format)
	if err := parse(text); err != nil {
		return nil, err
	}
	return c, nil
}

// Note lists a setting as having no equivalent.
func (c *Container) Note(s Setting, format string, args ...any) {
	c.Notes = append(c.Notes, Note{s, fmt.Sprintf(format, args...)})
}

// amend adds to the last note.
func (c *Container) amend(format string, args ...any) {
	c.Notes[len(c.Notes)-1].Reason += fmt.Sprintf(format, args...)
}

// invalid is the error for a setting that its own program would not take either.
func (s Setting) invalid(err error) error {
	where := ""
	if s.line > 0 {
		where = fmt.Sprintf("line %d: ", s.line)
	}
	return fmt.Errorf("%s%.80s=%.200q: %w; correct it in a copy of the configuration, and give that with --conf", where, s.Parameter, s.Value, err)
}

// set changes the spec, unless that makes it invalid. The setting is then noted.
func (c *Container) set(s Setting, change func(*cluster.Spec)) bool {
	spec := c.Spec
	spec.Net, spec.Volumes, spec.Binds, spec.Devices = spec.Net.Clone(), slices.Clone(spec.Volumes), slices.Clone(spec.Binds), slices.Clone(spec.Devices)
	change(&spec)
	err := spec.WithDefaults().Validate()
	if invalid, ok := errors.AsType[*cluster.InvalidError](err); ok {
		c.Note(s, "--%s: %s", invalid.What, invalid.Why)
	} else if err != nil {
		c.Note(s, "%v", err)
	} else {
		c.Spec = spec
	}
	return err == nil
}

// setNumber is set for a value that parse reads.
func (c *Container) setNumber(s Setting, parse func(string) (uint64, error), change func(*cluster.Spec, uint64)) error {
	n, err := parse(s.Value)
	if err == nil {
		c.set(s, func(spec *cluster.Spec) { change(spec, n) })
	}
	return err
}

// setSwitch is set for a value that is true or false.
func (c *Container) setSwitch(s Setting, change func(*cluster.Spec, bool)) error {
	on, err := parseBool(s.Value)
	if err == nil {
		c.set(s, func(spec *cluster.Spec) { change(spec, on) })
	}
	return err
}

func setMemory(s *cluster.Spec, n uint64) { s.Resources.MemoryBytes, s.Unlimited.Memory = n, n == 0 }
func setCPUs(s *cluster.Spec, n uint64)   { s.Resources.CPUMilli, s.Unlimited.CPU = n, n == 0 }
func setDisk(s *cluster.Spec, n uint64)   { s.Resources.DiskBytes, s.Unlimited.Disk = n, n == 0 }

// setWeight takes a weight of cgroup v2, where 100 is a plain container.
func setWeight(s *cluster.Spec, n uint64) { s.CPUUnits = min(n, 10000) * 10 }

func parseBool(v string) (bool, error) {
	switch strings.ToLower(v) {
	case "1", "true", "yes", "on":
		return true, nil
	case "0", "false", "no", "off", "":
		return false, nil
	}
	return false, errors.New("not 0 or 1")
}

func isTrue(v string) bool {
	on, _ := parseBool(v) // anything else is not true
	return on
}

var notInNameRE = regexp.MustCompile(`[^a-z0-9]+`)

// validName makes a name of lower-case letters, digits and '-'; empty if nothing is left.
func validName(name string) string {
	name = notInNameRE.ReplaceAllString(strings.ToLower(name), "-")
	return strings.Trim(name[:min(len(name), 63)], "-")
}

// SetName names the container after the first label of a host name, or as near to it as is valid.
func (c *Container) SetName(s Setting) {
	label, _, _ := strings.Cut(s.Value, ".")
	if c.Name = validName(label); cluster.AllDigits(c.Name) {
		c.Name = validName("ct" + c.Name)
	}
	if c.Name != label {
		c.Note(s, "names have lower-case letters, digits and '-'; it is called %q", c.Name)
	}
}

func (c *Container) setHostname(s Setting) {
	c.set(s, func(spec *cluster.Spec) { spec.Hostname = strings.TrimSuffix(s.Value, ".") })
}

func (c *Container) setArchitecture(s Setting) error {
	if slices.Contains([]string{"i386", "i686", "x86", "linux32"}, s.Value) {
		c.Note(s, "its programs run, but uname names x86_64")
	} else if !slices.Contains([]string{"amd64", "x86_64", "linux64", ""}, s.Value) {
		return errors.New("nodes run only x86 programs")
	}
	return nil
}

// Complete adds the interfaces, volumes and bind mounts to the spec. used sizes the file systems.
func (c *Container) Complete(used Usage, choose ChooseNetwork) error {
	c.addVolumes(used)
	c.addBinds()
	return c.addInterfaces(choose)
}

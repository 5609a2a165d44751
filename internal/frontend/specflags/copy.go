package specflags

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Copy says how a restored or cloned container differs from its original.
type Copy struct {
	Flags
	On, Storage string
	Start       bool
}

// Apply returns the original's spec with the given parameters, as JSON.
func (c *Copy) Apply(spec cluster.Spec, name string) (body []byte, err error) {
	original := spec
	if len(c.Add) > 0 {
		spec.Net.Addresses = c.Add
	}
	if e, ok := c.InterfaceEdit(); ok {
		if spec, err = spec.Edit(e); err != nil {
			return nil, Usage(err)
		}
	}
	if c.Storage == "none" {
		spec = spec.CopiedTo("")
	} else if c.Storage != "" {
		spec = spec.CopiedTo(c.Storage)
	}
	if len(c.Fields) > 0 {
		if spec, err = spec.Take(c.Spec, c.Fields); err != nil {
			return nil, Usage(err)
		}
	}
	if spec, err = c.Attach.Apply(spec); err != nil {
		return nil, err
	}
	if err := cmp.Or(CheckCreate(name, c.On, spec), Usage(spec.ValidateNew(original)), c.CheckLogins()); err != nil {
		return nil, err
	}
	return json.Marshal(spec)
}

// CheckCreate finds what is wrong without asking the cluster.
func CheckCreate(name, on string, s cluster.Spec) error {
	check := cluster.ValidateName
	if cluster.AllDigits(name) {
		check = cluster.ValidateCTID
	}
	if err := check(name); err != nil {
		return Usage(err)
	}
	if on != "" {
		if err := cluster.ValidateNodeName(on); err != nil {
			return Usage(err)
		}
	}
	return Usage(s.WithDefaults().Validate())
}

// RegisterCopy adds the flags.
func (c *Copy) RegisterCopy(f *pflag.FlagSet) {
	c.Register(f)
	c.registerDetach(f)
	f.Lookup("ipadd").Usage = "an address of eth0 instead of the original's, or auto; can be repeated"
	f.Var(&value{typ: "ethN|all", set: remove(&c.Netif)}, "netif-del", "leave out one of the original's interfaces eth1 to eth7, or all of them; can be repeated")
	f.StringVar(&c.Storage, "storage", "", "the shared storage `NAME` to create it on; none: its node's own disk")
	f.StringVar(&c.On, "on", "", "the `NODE` to create it on (default: the cluster chooses)")
	f.BoolVar(&c.Start, "start", false, "start it, too")
}

// GivesIDMap tells whether the caller has written an idmap for the bind mount at a mount point, if only the default.
func (c *Copy) GivesIDMap(mountPoint string) bool {
	return slices.ContainsFunc(c.Attach.binds.Add, func(text string) bool {
		b, _ := cluster.ParseBind(text) // the flag has checked it
		return b.MountPoint == mountPoint && strings.Contains(text, ",idmap=")
	})
}

// Own returns the volumes, bind mounts and devices that the caller has given.
func (c *Copy) Own() (own cluster.Spec) {
	own = own.WithAttachments(c.Spec.Attachments().Clone())
	for _, text := range c.Attach.Volumes.Add { // the flags have checked these texts
		v, _ := cluster.ParseVolume(text, cluster.Volume{})
		own.Volumes = append(own.Volumes, v)
	}
	for _, text := range c.Attach.binds.Add {
		b, _ := cluster.ParseBind(text)
		own.Binds = append(own.Binds, b)
	}
	for _, text := range c.Attach.devices.Add {
		device, _ := cluster.ParseDevice(text)
		own.Devices = append(own.Devices, device)
	}
	return own
}

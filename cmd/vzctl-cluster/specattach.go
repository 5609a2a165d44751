package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// attachFlags are the edits of a container's volumes, bind mounts and devices.
type attachFlags struct{ volumes, binds, devices cluster.ListEdit }

// registerAttachments adds volumes, bind mounts and devices, and the switches that go with them.
func (s *specFlags) registerAttachments(f *pflag.FlagSet) {
	add := func(e *cluster.ListEdit, parse func(string) error) func(string) error {
		return func(v string) error {
			e.Add = append(e.Add, v)
			return flagError(parse(v))
		}
	}
	s.param(f, "volume", "NAME,KEY=VALUE,...", "", add(&s.attach.volumes, func(v string) error { _, err := cluster.ParseVolume(v, cluster.Volume{}); return err }),
		"add a volume, or change the given keys of one: mp=DIR, size=SIZE, layout=dir|image, storage=NAME|local, backup=no; can be repeated")
	s.param(f, "bind", "HOSTDIR:GUESTDIR[:ro][,shared][,idmap=no]", "", add(&s.attach.binds, func(v string) error { _, err := cluster.ParseBind(v); return err }),
		"mount a directory of the node, which pins the container there unless other nodes share it; for admins; can be repeated")
	s.param(f, "device", "tun|fuse|/dev/PATH", "", add(&s.attach.devices, func(v string) error { _, err := cluster.ParseDevice(v); return err }),
		"add a device; one of the node is for admins and pins the container; can be repeated")
	s.param(f, "nesting", "yes|no", cluster.FieldNesting, func(v string) (err error) { s.spec.Nesting, err = cli.ParseYesNo(v); return err },
		"let it run Docker or podman; while those run containers it moves only by restart")
	s.param(f, "protect", "yes|no", cluster.FieldProtect, func(v string) (err error) { s.spec.Protect, err = cli.ParseYesNo(v); return err },
		"refuse to destroy it, to restore its snapshots, and to delete or move its volumes")
}

// registerDetach adds the flags that remove a bind mount or a device.
func (s *specFlags) registerDetach(f *pflag.FlagSet) {
	remove := func(e *cluster.ListEdit) func(string) error {
		return func(v string) error {
			if v == "all" {
				e.Clear = true
			} else {
				e.Remove = append(e.Remove, v)
			}
			return nonempty(v)
		}
	}
	s.param(f, "bind-del", "GUESTDIR|all", "", remove(&s.attach.binds), "remove a bind mount, or all; the node's directory stays; can be repeated")
	s.param(f, "device-del", "DEVICE|all", "", remove(&s.attach.devices), "remove a device, or all; can be repeated")
}

// flagError leaves the parameter's name out of an error, since the flag's parser adds it.
func flagError(err error) error {
	if invalid, ok := errors.AsType[*cluster.InvalidError](err); ok {
		return errors.New(invalid.Why + "; " + invalid.Do)
	}
	return err
}

// edits returns those that were given.
func (a attachFlags) edits() []cluster.ListEdit {
	a.volumes.Field, a.binds.Field, a.devices.Field = cluster.FieldVolumes, cluster.FieldBinds, cluster.FieldDevices
	return slices.DeleteFunc([]cluster.ListEdit{a.volumes, a.binds, a.devices}, func(e cluster.ListEdit) bool { return !e.Clear && len(e.Add)+len(e.Remove) == 0 })
}

// apply returns the spec of a new container with the edits made.
func (a attachFlags) apply(spec cluster.Spec) (_ cluster.Spec, err error) {
	for _, e := range a.edits() {
		if spec, err = spec.Edit(e); err != nil {
			return spec, usage(err)
		}
	}
	return spec, nil
}

// attachmentRows are the lines of 'show' about volumes, bind mounts and devices.
func attachmentRows(c cluster.Container) (rows [][2]string) {
	for _, v := range c.Spec.Volumes {
		rows = append(rows, [2]string{"volume", v.String()})
	}
	for _, b := range c.Spec.Binds {
		rows = append(rows, [2]string{"bind", b.String()})
	}
	if len(c.Spec.Devices) > 0 {
		rows = append(rows, [2]string{"device", strings.Join(c.Spec.Devices, " ")})
	}
	if c.AttachmentsBefore != nil {
		rows = append(rows, [2]string{"mounts", "being changed"})
	}
	for _, pin := range c.Pins() {
		rows = append(rows, [2]string{"pinned", pin.Reason})
	}
	return append(rows, [2]string{"nesting", yesNo(c.Spec.Nesting)}, [2]string{"protect", yesNo(c.Spec.Protect)})
}

func volumeNames(s cluster.Spec) (names []string) {
	for _, v := range s.Volumes {
		names = append(names, v.Name)
	}
	return names
}

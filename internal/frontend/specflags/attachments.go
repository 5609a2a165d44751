package specflags

import (
	"slices"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Attachments are the edits of a container's volumes, bind mounts, devices, tags and variables.
type Attachments struct{ Volumes, binds, devices, tags, env cluster.ListEdit }

// add reads a flag that adds to a list.
func add[T any](e *cluster.ListEdit, parse func(string) (T, error)) func(string) error {
	return func(v string) error {
		e.Add = append(e.Add, v)
		_, err := parse(v)
		return FlagError(err)
	}
}

// remove reads a flag that removes from a list.
func remove(e *cluster.ListEdit) func(string) error {
	return func(v string) error {
		if v == "all" {
			e.Clear = true
		} else {
			e.Remove = append(e.Remove, v)
		}
		return NonEmpty(v)
	}
}

// registerDetach adds the flags that remove a bind mount, a device, a tag or a variable.
func (s *Flags) registerDetach(f *pflag.FlagSet) {
	f.Var(&value{typ: "GUESTDIR|all", set: remove(&s.Attach.binds)}, "bind-del", "remove a bind mount, or all; the node's directory stays; can be repeated")
	f.Var(&value{typ: "TAG|all", set: remove(&s.Attach.tags)}, "tag-del", "remove a tag, or all; can be repeated")
	f.Var(&value{typ: "NAME|all", set: remove(&s.Attach.env)}, "env-del", "remove a variable of --env, or all; can be repeated")
	f.Var(&value{typ: "DEVICE|all", set: remove(&s.Attach.devices)}, "device-del", "remove a device, or all; can be repeated")
}

// Edits returns those that were given.
func (a Attachments) Edits() []cluster.ListEdit {
	a.Volumes.Field, a.binds.Field, a.devices.Field, a.tags.Field = cluster.FieldVolumes, cluster.FieldBinds, cluster.FieldDevices, cluster.FieldTags
	a.env.Field = cluster.FieldEnv
	return slices.DeleteFunc([]cluster.ListEdit{a.Volumes, a.binds, a.devices, a.tags, a.env}, func(e cluster.ListEdit) bool { return !e.Clear && len(e.Add)+len(e.Remove) == 0 })
}

// Apply returns the spec of a new container with the edits made.
func (a Attachments) Apply(spec cluster.Spec) (_ cluster.Spec, err error) {
	for _, e := range a.Edits() {
		if spec, err = spec.Edit(e); err != nil {
			return spec, Usage(err)
		}
	}
	return spec, nil
}

// Package container is the resource vzcluster_container.
package container

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// Kind is the resource.
var Kind = kind.Kind{
	Name:       "container",
	Doc:        "A system or application container with its volumes. Destroying or replacing it deletes all its files.",
	Attributes: attributes(),
	Validate:   validate, Plan: plan, PlanDelete: planDelete, Create: create, Read: read, Update: update, Delete: destroy,
}

func attributes() []kind.Attribute {
	all := []kind.Attribute{
		{Name: "name", Type: kind.String, Mode: kind.Chosen, Doc: "Its name. Give this, `ctid` or both."},
		{Name: "ctid", Type: kind.Number, Mode: kind.Chosen, Fixed: true, Doc: "Its number."},
		{Name: "started", Type: kind.Bool, Default: true, Doc: "It runs."},
	}
	for _, p := range params {
		all = append(all, p.Attribute)
	}
	return append(all, []kind.Attribute{
		{Name: "initial_node", Type: kind.String, WriteOnly: true, Doc: "The node to create it on."},
		{Name: "initial_ssh_keys", Type: kind.List, WriteOnly: true, Doc: "Public keys that let root log in, written at the creation."},
		{Name: "initial_password", Type: kind.String, WriteOnly: true, Sensitive: true, Doc: "The password of root, set at the creation."},
		{Name: "id", Type: kind.String, Mode: kind.Computed, Doc: "Its CTID. An import also takes its name."},
		{Name: "node", Type: kind.String, Mode: kind.Computed, Doc: "The node that it is on."},
		{Name: "ip_addresses", Type: kind.List, Mode: kind.Computed, Doc: "The addresses of all interfaces, without prefix lengths. DHCP leases appear with a later refresh."},
		{Name: "detached_volumes", Type: kind.Set, Mode: kind.Computed, Doc: "The volumes that it keeps without mounting them."},
		{Name: "created", Type: kind.String, Mode: kind.Computed, Doc: "When it was created. A later container with its CTID is not taken for it."},
	}...)
}

func logins(o object.Object) client.Logins {
	l := client.Logins{SSHKeys: object.Strings(o["initial_ssh_keys"])}
	if password, ok := o["initial_password"].(string); ok {
		l.Passwords = []client.Password{{User: "root", Password: password}}
	}
	return l
}

func validate(config object.Object) error {
	if config["name"] == nil && config["ctid"] == nil {
		return errors.New("give it a name, a ctid or both")
	}
	if config["ctid"] != nil && object.Known(config["ctid"]) {
		if err := cluster.ValidateCTID(ctidOf(config)); err != nil {
			return kind.In("ctid", err)
		}
	}
	checkName := func(name string) error {
		if name == "" && config["ctid"] != nil {
			return nil
		}
		return cluster.ValidateName(name)
	}
	l := logins(config)
	if len(l.Passwords) > 0 && !l.Passwords[0].Valid() {
		return kind.In("initial_password", errors.New("it is not one line of 1 to 511 bytes"))
	}
	return cmp.Or(kind.Check(config, "name", checkName), kind.Check(config, "initial_node", cluster.ValidateNodeName),
		kind.In("initial_ssh_keys", l.Validate()), validateSpec(config))
}

func validateSpec(config object.Object) error {
	for _, p := range params {
		if p.Mode == kind.Chosen && config[p.Name] == "" { // the cluster's choice would then be drift
			return kind.In(p.Name, errors.New("it is empty; leave it out, or give null"))
		}
	}
	s := spec{Template: "unknown"}
	if _, err := apply(&s, nil, config); err != nil {
		return err
	}
	if !object.Known(config) { // these two are valid only together with other parameters
		s.HA, s.DiskInodes = false, 0
	}
	return inOurWords(s.WithDefaults().Validate())
}

// inOurWords names attributes where an error names flags of the command line.
func inOurWords(err error) error {
	invalid, ok := errors.AsType[*cluster.InvalidError](err)
	if !ok {
		return err
	}
	ours, culprit := *invalid, ""
	for _, theirs := range cluster.Params() {
		name := attributeOf(theirs.Field)
		ours.Do = strings.ReplaceAll(ours.Do, "--"+theirs.Flag+" ", name+" ")
		if theirs.Flag == invalid.What {
			ours.What, culprit = "the value", name
		}
	}
	if culprit == "" {
		return &ours
	}
	return kind.In(culprit, &ours)
}

// attributeOf names the attribute that stands for a field of the spec.
func attributeOf(field string) string {
	for _, p := range params {
		if slices.Contains(p.fields, field) {
			return p.Name
		}
	}
	return ""
}

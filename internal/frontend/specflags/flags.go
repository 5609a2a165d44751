// Package specflags reads the parameters of a container as the command line and OpenVZ's configurations write them.
package specflags

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Flags are the parameters of a container, with vzctl's names.
type Flags struct {
	Spec   cluster.Spec
	Name   string
	Fields []string // what was given, by the names of pkg/cluster
	Add    []string // addresses
	Del    []string // addresses without prefix length, or "all"
	Netif  cluster.ListEdit
	Attach Attachments

	passwords []string // USER:PASSWORD
	keys      []string // lines of authorized_keys
}

// Given tells whether the parameter with that flag's name was given.
func (s *Flags) Given(flag string) bool {
	switch flag {
	case "ipadd":
		return len(s.Add) > 0
	case "name":
		return s.Name != ""
	case "bridge": // --network names its field too
		return s.Spec.Net.Bridge != ""
	}
	return slices.ContainsFunc(cluster.Params(), func(p cluster.Param) bool {
		return strings.TrimSuffix(p.Flag, " unlimited") == flag && slices.Contains(s.Fields, p.Field)
	})
}

// Register adds the flags of parameters that can be given at any time.
func (s *Flags) Register(f *pflag.FlagSet) {
	s.register(f, false)
	s.registerLogins(f)
	f.Var(&value{typ: "NAME", set: func(v string) error { s.Name = v; return cluster.ValidateName(v) }}, "name", "a name that can be used instead of its CTID")
}

// RegisterCreate adds the parameters that are fixed when a container is made.
func (s *Flags) RegisterCreate(f *pflag.FlagSet) {
	s.register(f, true)
	s.Register(f)
}

// RegisterSet adds the parameters that only make sense for a container that exists.
func (s *Flags) RegisterSet(f *pflag.FlagSet) {
	s.Register(f)
	s.registerDetach(f)
	f.Var(&value{typ: "ADDR|dhcp|all", set: s.ipdel}, "ipdel", "remove an address, or all; can be repeated")
	f.Var(&value{typ: "ethN|all", set: remove(&s.Netif)}, "netif-del", "remove one of the interfaces eth1 to eth7, or all of them; can be repeated")
}

// ipadd reads an address. The leader completes one that has no prefix length, or is to come from a pool.
func (s *Flags) ipadd(v string) error {
	a, err := cluster.ParseAddress(v)
	if err == nil {
		s.Add = append(s.Add, a)
	}
	return FlagError(err)
}

func (s *Flags) ipdel(v string) error {
	if v != "all" && v != cluster.AddressDHCP {
		addr, _, _ := strings.Cut(v, "/")
		ip, err := netip.ParseAddr(addr)
		if err != nil {
			return errors.New("not an address, and not all")
		}
		v = ip.String()
	}
	s.Del = append(s.Del, v)
	return nil
}

// AddressEdit is what --ipadd and --ipdel ask for.
func (s *Flags) AddressEdit() cluster.ListEdit {
	return cluster.ListEdit{Field: cluster.FieldAddresses, Add: s.Add, Clear: slices.Contains(s.Del, "all"),
		Remove: slices.DeleteFunc(slices.Clone(s.Del), func(d string) bool { return d == "all" })}
}

// userData reads the file of --user-data.
func (s *Flags) userData(file string) (err error) {
	if s.Spec.UserData, err = ReadText(file); err != nil {
		return err
	}
	return NonEmpty(strings.TrimSpace(s.Spec.UserData))
}

// RegisterPlacement adds the parameters of 'create' that decide where a container can go.
func (s *Flags) RegisterPlacement(f *pflag.FlagSet) {
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.RegisterCreate(all)
	for _, name := range []string{"cpus", "ram", "ram-guarantee", "diskspace", "pool", "constraint", "prefer", "affinity", "anti-affinity", "spread",
		"network", "bridge", "layout", "cpumask", "storage", "volume"} {
		f.AddFlag(all.Lookup(name))
	}
}

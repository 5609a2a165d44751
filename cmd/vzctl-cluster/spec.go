package main

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// specFlags are the parameters of a container, with vzctl's names.
type specFlags struct {
	spec    cluster.Spec
	name    string
	logins  logins
	setMode string
	fields  []string // what was given, by the names of pkg/cluster
	add     []string // addresses
	del     []string // addresses without prefix length, or "all"
	netif   cluster.ListEdit
	attach  attachFlags
}

// register adds the flags of parameters that can be given at any time.
func (s *specFlags) register(f *pflag.FlagSet) {
	s.registerSize(f)
	s.registerRules(f)
	s.logins.register(f)
	s.registerNetwork(f)
	s.registerLimits(f)
	s.registerAttachments(f)
	s.registerReplica(f)
	s.number(f, "cpuunits", "N", cluster.FieldCPUUnits, &s.spec.CPUUnits, cli.ParseCount, "CPU weight; 1000 is a plain container")
	s.number(f, "cpulimit", "PERCENT", cluster.FieldCPULimit, &s.spec.CPULimit, orUnlimited(0, parsePercent), "at most this much CPU, in per cent of one CPU; 0 or unlimited: only as --cpus says")
	s.number(f, "swap", "SIZE", cluster.FieldSwap, &s.spec.SwapBytes, orUnlimited(cluster.MaxBytes, pair(cli.Byte)), "swap on top of memory; plain numbers are bytes; or unlimited")
	s.number(f, "numproc", "N[:N]", cluster.FieldNumProc, &s.spec.NumProc,
		orUnlimited(cluster.MaxNumProc, countPair), "number of processes and threads; 0: the default; or unlimited")
	s.param(f, "ipadd", "ADDR[/LEN]|auto|dhcp", "", func(v string) error { return parseAddress(v, &s.add) },
		"add an address to eth0, by default with its network's prefix length; auto, auto4, auto6: from the network's pool; dhcp: from the guest's DHCP client; can be repeated")
	s.param(f, "user-data", "FILE", cluster.FieldUserData, s.userData, "user data for the guest's cloud-init, of up to 32 KiB; none: no data")
	s.param(f, "hostname", "NAME", cluster.FieldHostname, func(v string) error { s.spec.Hostname = v; return nonempty(v) }, "host name inside")
	s.param(f, "nameserver", "ADDR", cluster.FieldNameserver, s.nameserver, "name server, can be repeated; inherit: the node's")
	s.param(f, "gateway", "ADDR", cluster.FieldGateway, s.gateway, "default gateway; inherit: the node's")
	s.param(f, "bridge", "NAME", cluster.FieldBridge, func(v string) error { s.spec.Net.Bridge = v; return nonempty(v) }, "the node's bridge to attach to")
	s.param(f, "onboot", "yes|no", cluster.FieldOnBoot, func(v string) (err error) { s.spec.OnBoot, err = cli.ParseYesNo(v); return err }, "start it again after its node was booted")
	s.number(f, "bootorder", "N", cluster.FieldBootOrder, &s.spec.BootOrder, cli.ParseCount, "on its node, containers with a higher one start first; usually 0")
	s.param(f, "description", "TEXT", cluster.FieldDescription, func(v string) error { s.spec.Description = v; return nil }, "a note, of up to 1024 bytes")
	s.param(f, "name", "NAME", "", func(v string) error { s.name = v; return cluster.ValidateName(v) }, "a name that can be used instead of its CTID")
	s.param(f, "postcopy", "allow|deny", cluster.FieldPostCopy, func(v string) error {
		s.spec.PostCopy = v == "allow"
		if v != "allow" && v != "deny" {
			return errors.New("not allow or deny")
		}
		return nil
	}, "allow: a migration may switch to post-copy to keep the downtime short; if the source dies during post-copy, the container restarts from its disk")
	s.param(f, "sandbox", "migratable|full", cluster.FieldFullSandbox, func(v string) error {
		if s.spec.FullSandbox = v == "full"; v != "full" && v != "migratable" {
			return errors.New("not migratable or full")
		}
		return nil
	}, "full: the guest may use sandboxing that cannot be checkpointed, so it moves only with --mode restart (default migratable)")
	s.param(f, "allow-inode-change", "yes|no", cluster.FieldInodes, func(v string) (err error) { s.spec.AllowInodeChange, err = cli.ParseYesNo(v); return err },
		"migrate it live although SQLite, Samba or a find depends on inode or device numbers; a database is then read-only until it is opened again")
	s.param(f, "fallback", "POLICY", cluster.FieldFallback, func(v string) error {
		if s.spec.Fallback = cluster.Fallback(v); v == "inherit" {
			s.spec.Fallback = ""
		}
		return errors.Join(nonempty(v), s.spec.Fallback.Validate())
	}, "what an evacuation does if it cannot move live: refuse, leave, restart or stop; inherit: as the job says")
	s.param(f, "rebalance", "yes|no", cluster.FieldNoRebalance, func(v string) error {
		yes, err := cli.ParseYesNo(v)
		s.spec.NoRebalance = !yes
		return err
	}, "no: neither rebalancing nor making room for others moves it; the evacuation of its node does (default yes)")
	s.param(f, "ha", "yes|no", cluster.FieldHA, func(v string) (err error) { s.spec.HA, err = cli.ParseYesNo(v); return err },
		"start it on another node when its own has died; needs three masters, and shared storage or a replica")
	s.param(f, "ha-priority", "N", cluster.FieldHAPriority, func(v string) error {
		n, err := cli.ParseCount(v)
		s.spec.HAPriority = int(min(n, cluster.MaxHAPriority+1))
		return err
	}, "containers with a higher one are started first; 0 to 1000, usually 0")
	s.param(f, "init", "COMMAND", cluster.FieldInit, func(v string) error { s.spec.Init = strings.Fields(v); return nonempty(strings.TrimSpace(v)) },
		"pid 1 and its arguments, split at blanks (default /sbin/init)")
}

// registerSize adds what is promised and counted at placement.
func (s *specFlags) registerSize(f *pflag.FlagSet) {
	s.amount(f, "cpus", "N", cluster.FieldCPU, &s.spec.Resources.CPUMilli, cluster.FieldUnlimitedCPU, &s.spec.Unlimited.CPU,
		cli.ParseThousandths, "number of CPUs; up to three decimals")
	s.amount(f, "ram", "SIZE", cluster.FieldMemory, &s.spec.Resources.MemoryBytes, cluster.FieldUnlimitedMemory, &s.spec.Unlimited.Memory,
		pair(cli.Byte), "memory; B K M G T, plain numbers are bytes")
	s.amount(f, "diskspace", "SIZE[:SIZE]", cluster.FieldDisk, &s.spec.Resources.DiskBytes, cluster.FieldUnlimitedDisk, &s.spec.Unlimited.Disk,
		pair(cli.KiB), "disk space; plain numbers are KiB, as in vzctl; of barrier:limit the limit counts")
}

// registerRules adds the rules of placement. A list is given anew as a whole; none empties it.
func (s *specFlags) registerRules(f *pflag.FlagSet) {
	r := &s.spec.Rules
	s.param(f, "pool", "NAME", cluster.FieldPool, func(v string) error {
		if r.Pool = v; v == "none" {
			r.Pool = ""
		}
		return nonempty(v)
	}, "only nodes of this pool (label pool); none: only nodes without one")
	s.rules(f, "constraint", "KEY=VALUE|KEY!=VALUE", cluster.FieldConstraints, &r.Constraints, "only nodes with such a label; can be repeated, all must hold; none: no constraint")
	s.rules(f, "affinity", "GROUP[@LABEL]", cluster.FieldAffinity, &r.Affinity, "on one node with all others of the group, or in one failure domain: where LABEL has one value; can be repeated; none: no group")
	s.rules(f, "anti-affinity", "GROUP[@LABEL]", cluster.FieldAntiAffinity, &r.AntiAffinity, "never on a node, or in a failure domain, with another one of the group; can be repeated; none: no group")
	s.rules(f, "spread", "GROUP[@LABEL]", cluster.FieldSpread, &r.Spread, "the group as evenly over nodes or failure domains as there is room; can be repeated; none: no group")
}

func (s *specFlags) rules(f *pflag.FlagSet, name, typ, field string, to *[]string, help string) {
	s.param(f, name, typ, field, func(v string) error {
		if v == "none" {
			*to = nil
			return nil
		}
		*to = append(*to, v)
		return nonempty(v)
	}, help)
}

// registerCreate adds the parameters that are fixed when a container is made.
func (s *specFlags) registerCreate(f *pflag.FlagSet) {
	f.StringVar(&s.spec.Template, "ostemplate", "", "the `TEMPLATE` to create it from ('template list' shows them)")
	f.BoolVar(&s.spec.Privileged, "privileged", false, "without a user namespace: root inside is root of the node")
	s.param(f, "storage", "NAME", "", func(v string) error { s.spec.Storage = v; return nonempty(v) },
		"the shared storage to create it on, so that another node can start it ('node show' lists each node's)")
	s.register(f)
}

// registerSet adds the parameters that only make sense for a container that exists.
func (s *specFlags) registerSet(f *pflag.FlagSet) {
	s.register(f)
	s.registerDetach(f)
	s.param(f, "ipdel", "ADDR|dhcp|all", "", s.ipdel, "remove an address, or all; can be repeated")
	s.param(f, "netif-del", "ethN|all", "", s.netifDel, "remove one of the interfaces eth1 to eth7, or all of them; can be repeated")
}

// param adds a flag that names its field when it is given.
func (s *specFlags) param(f *pflag.FlagSet, name, typ, field string, set func(string) error, help string) {
	f.Var(&param{typ: typ, set: func(v string) error {
		if err := set(v); err != nil {
			return err
		}
		if field != "" && !slices.Contains(s.fields, field) {
			s.fields = append(s.fields, field)
		}
		return nil
	}}, name, help)
}

func (s *specFlags) number(f *pflag.FlagSet, name, typ, field string, to *uint64, parse func(string) (uint64, error), help string) {
	s.param(f, name, typ, field, func(v string) (err error) { *to, err = parse(v); return err }, help)
}

// pair reads a size or a barrier:limit pair of sizes.
func pair(plain uint64) func(string) (uint64, error) {
	return func(v string) (uint64, error) {
		return cli.ParsePair(v, func(v string) (uint64, error) { return cli.ParseSize(v, plain) })
	}
}

func parsePercent(v string) (uint64, error) { return cli.ParseCount(strings.TrimSuffix(v, "%")) }

func nonempty(v string) error {
	if v == "" {
		return errors.New("empty")
	}
	return nil
}

// parseAddress reads an address. The leader completes one that has no prefix length, or is to come from a pool.
func parseAddress(v string, to *[]string) error {
	a, err := cluster.ParseAddress(v)
	if err == nil {
		*to = append(*to, a)
	}
	return flagError(err)
}

func (s *specFlags) ipdel(v string) error {
	if v != "all" && v != cluster.AddressDHCP {
		addr, _, _ := strings.Cut(v, "/")
		ip, err := netip.ParseAddr(addr)
		if err != nil {
			return errors.New("not an address, and not all")
		}
		v = ip.String()
	}
	s.del = append(s.del, v)
	return nil
}

func (s *specFlags) nameserver(v string) error {
	if v == "inherit" {
		s.spec.Net.Nameserver = nil
		return nil
	}
	for _, one := range splitList(v) {
		ip, err := netip.ParseAddr(one)
		if err != nil {
			return errors.New("not an address, and not inherit")
		}
		s.spec.Net.Nameserver = append(s.spec.Net.Nameserver, ip.String())
	}
	return nonempty(strings.Join(splitList(v), ""))
}

func (s *specFlags) gateway(v string) error {
	if v == "inherit" {
		s.spec.Net.Gateway = ""
		return nil
	}
	ip, err := netip.ParseAddr(v)
	if err != nil {
		return errors.New("not an address, and not inherit")
	}
	s.spec.Net.Gateway = ip.String()
	return nil
}

// addressEdit is what --ipadd and --ipdel ask for.
func (s *specFlags) addressEdit() cluster.ListEdit {
	return cluster.ListEdit{Field: cluster.FieldAddresses, Add: s.add, Clear: slices.Contains(s.del, "all"),
		Remove: slices.DeleteFunc(slices.Clone(s.del), func(d string) bool { return d == "all" })}
}

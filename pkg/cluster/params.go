package cluster

import (
	"reflect"
	"slices"
	"strings"
)

// The names of a spec's fields in a change (SetContainerRequest.fields): their paths in the spec's JSON.
const (
	FieldHostname    = "hostname"
	FieldCPU         = "resources.cpu_milli"
	FieldMemory      = "resources.memory_bytes"
	FieldDisk        = "resources.disk_bytes"
	FieldSwap        = "swap_bytes"
	FieldCPUUnits    = "cpuunits"
	FieldCPULimit    = "cpulimit"
	FieldNumProc     = "numproc"
	FieldAddresses   = "net.addresses"
	FieldGateway     = "net.gateway"
	FieldNameserver  = "net.nameserver"
	FieldBridge      = "net.bridge"
	FieldNetwork     = "net.network"
	FieldSearch      = "net.search"
	FieldRate        = "net.rate"
	FieldInterfaces  = "net.interfaces"
	FieldOnBoot      = "onboot"
	FieldBootOrder   = "bootorder"
	FieldDescription = "description"
	FieldPostCopy    = "postcopy"
	FieldInit        = "init"
	FieldHA          = "ha"
	FieldHAPriority  = "ha_priority"
	FieldFullSandbox = "full_sandbox"
	FieldFallback    = "fallback"
	FieldInodes      = "allow_inode_change"
	FieldNoRebalance = "no_rebalance"

	FieldLayout          = "layout"
	FieldDiskInodes      = "diskinodes"
	FieldCPUMask         = "cpumask"
	FieldIOPrio          = "ioprio"
	FieldIOLimit         = "iolimit"
	FieldIOPSLimit       = "iopslimit"
	FieldUnlimitedCPU    = "unlimited.cpus"
	FieldUnlimitedMemory = "unlimited.ram"
	FieldUnlimitedDisk   = "unlimited.diskspace"

	FieldVolumes = "volumes"
	FieldBinds   = "binds"
	FieldDevices = "devices"
	FieldNesting = "nesting"
	FieldProtect = "protect"
	FieldTags    = "tags"

	FieldUserData = "user_data"

	FieldReplica         = "replica"
	FieldReplicaInterval = "replica_interval"
	FieldMaxDataLoss     = "max_data_loss"

	FieldPool         = "rules.pool"
	FieldConstraints  = "rules.constraints"
	FieldAffinity     = "rules.affinity"
	FieldAntiAffinity = "rules.anti_affinity"
	FieldSpread       = "rules.spread"
)

// Effect says when a change of a parameter reaches a running container.
type Effect int

// The effects of a parameter.
const (
	EffectLive Effect = iota
	EffectNextStart
	EffectFixed // it cannot be changed after create
)

// Param describes one container parameter.
type Param struct {
	Field  string // its path in the spec's JSON
	Flag   string // its name on the command line
	Effect Effect
	Format int // the store format that introduced it

	at    func(*Spec) any // pointer to the field
	check check           // nil: any value is valid
}

// params has a row for every field of [Spec]. A new parameter needs the field, a row here and a flag in vzctl-cluster.
var params = []Param{
	{"template", "ostemplate", EffectFixed, Format1, func(s *Spec) any { return &s.Template }, checkTemplate},
	{FieldHostname, "hostname", EffectLive, Format1, func(s *Spec) any { return &s.Hostname }, checkHostname},
	{FieldCPU, "cpus", EffectLive, Format1, func(s *Spec) any { return &s.Resources.CPUMilli }, between(1, MaxCPUMilli, "thousandths of a CPU", "1")},
	{FieldMemory, "ram", EffectLive, Format1, func(s *Spec) any { return &s.Resources.MemoryBytes }, between(MinMemory, MaxBytes, "bytes", "512M")},
	{FieldDisk, "diskspace", EffectLive, Format1, func(s *Spec) any { return &s.Resources.DiskBytes }, between(MinDisk, MaxBytes, "bytes", "10G")},
	{FieldSwap, "swap", EffectLive, Format1, func(s *Spec) any { return &s.SwapBytes }, between(0, MaxBytes, "bytes", "512M")},
	{FieldCPUUnits, "cpuunits", EffectLive, Format1, func(s *Spec) any { return &s.CPUUnits }, optional(between(1, MaxCPUUnits, "units", "1000"))},
	{FieldCPULimit, "cpulimit", EffectLive, Format1, func(s *Spec) any { return &s.CPULimit }, optional(between(1, MaxCPUMilli/10, "per cent of one CPU", "150"))},
	{FieldNumProc, "numproc", EffectLive, Format1, func(s *Spec) any { return &s.NumProc }, optional(between(MinNumProc, MaxNumProc, "processes", "1000"))},
	{FieldAddresses, "ipadd", EffectLive, Format1, func(s *Spec) any { return &s.Net.Addresses }, optional(checkNetwork)},
	{FieldGateway, "gateway", EffectLive, Format1, func(s *Spec) any { return &s.Net.Gateway }, optional(checkNetwork)},
	{FieldNameserver, "nameserver", EffectLive, Format1, func(s *Spec) any { return &s.Net.Nameserver }, optional(checkNetwork)},
	{FieldBridge, "bridge", EffectLive, Format1, func(s *Spec) any { return &s.Net.Bridge }, optional(checkNetwork)},
	{FieldDiskInodes, "diskinodes", EffectLive, Format4, func(s *Spec) any { return &s.DiskInodes }, optional(between(MinDiskInodes, MaxDiskInodes, "inodes", "200000"))},
	{FieldLayout, "layout", EffectLive, Format4, func(s *Spec) any { return &s.Layout }, checkLayout},
	{FieldCPUMask, "cpumask", EffectLive, Format4, func(s *Spec) any { return &s.CPUMask }, optional(checkCPUMask)},
	{FieldIOPrio, "ioprio", EffectLive, Format4, func(s *Spec) any { return &s.IOPrio }, checkIOPrio},
	{FieldIOLimit, "iolimit", EffectLive, Format4, func(s *Spec) any { return &s.IOLimit }, optional(between(MinIOLimit, MaxBytes, "bytes per second", "10M"))},
	{FieldIOPSLimit, "iopslimit", EffectLive, Format4, func(s *Spec) any { return &s.IOPSLimit }, optional(between(MinIOPSLimit, MaxIOPSLimit, "operations per second", "500"))},
	{FieldUnlimitedCPU, "cpus unlimited", EffectLive, Format4, func(s *Spec) any { return &s.Unlimited.CPU }, nil},
	{FieldUnlimitedMemory, "ram unlimited", EffectLive, Format4, func(s *Spec) any { return &s.Unlimited.Memory }, nil},
	{FieldUnlimitedDisk, "diskspace unlimited", EffectLive, Format4, func(s *Spec) any { return &s.Unlimited.Disk }, nil},
	{"net.mac", "mac", EffectFixed, Format1, func(s *Spec) any { return &s.Net.MAC }, optional(checkNetwork)},
	{FieldNetwork, "network", EffectLive, Format4, func(s *Spec) any { return &s.Net.Name }, optional(checkNetwork)},
	{FieldInterfaces, "netif", EffectLive, Format4, func(s *Spec) any { return &s.Net.Interfaces }, optional(checkNetwork)},
	{FieldSearch, "searchdomain", EffectLive, Format4, func(s *Spec) any { return &s.Net.Search }, checkSearch},
	{FieldRate, "rate", EffectLive, Format4, func(s *Spec) any { return &s.Net.Rate }, optional(between(MinRate, MaxRate, "bits per second", "100mbit"))},
	{"privileged", "privileged", EffectFixed, Format1, func(s *Spec) any { return &s.Privileged }, nil},
	{FieldOnBoot, "onboot", EffectLive, Format1, func(s *Spec) any { return &s.OnBoot }, nil},
	{FieldBootOrder, "bootorder", EffectLive, Format4, func(s *Spec) any { return &s.BootOrder }, between(0, 1<<32-1, "as a priority", "10")},
	{FieldDescription, "description", EffectLive, Format4, func(s *Spec) any { return &s.Description }, checkDescription},
	{FieldPostCopy, "postcopy", EffectLive, Format3, func(s *Spec) any { return &s.PostCopy }, nil},
	{FieldInit, "init", EffectNextStart, Format1, func(s *Spec) any { return &s.Init }, checkInit},
	{"storage", "storage", EffectFixed, Format2, func(s *Spec) any { return &s.Storage }, optional(checkHA)},
	{FieldHA, "ha", EffectLive, Format2, func(s *Spec) any { return &s.HA }, optional(checkHA)},
	{FieldHAPriority, "ha-priority", EffectLive, Format2, func(s *Spec) any { return &s.HAPriority }, optional(checkHA)},
	{FieldPool, "pool", EffectLive, Format2, func(s *Spec) any { return &s.Rules.Pool }, optional(checkRules)},
	{FieldConstraints, "constraint", EffectLive, Format2, func(s *Spec) any { return &s.Rules.Constraints }, optional(checkRules)},
	{FieldAffinity, "affinity", EffectLive, Format2, func(s *Spec) any { return &s.Rules.Affinity }, optional(checkRules)},
	{FieldAntiAffinity, "anti-affinity", EffectLive, Format2, func(s *Spec) any { return &s.Rules.AntiAffinity }, optional(checkRules)},
	{FieldSpread, "spread", EffectLive, Format2, func(s *Spec) any { return &s.Rules.Spread }, optional(checkRules)},
	{FieldFullSandbox, "sandbox", EffectNextStart, Format4, func(s *Spec) any { return &s.FullSandbox }, nil},
	{FieldFallback, "fallback", EffectLive, Format4, func(s *Spec) any { return &s.Fallback }, func(_ Param, s *Spec) error { return s.Fallback.Validate() }},
	{FieldInodes, "allow-inode-change", EffectLive, Format4, func(s *Spec) any { return &s.AllowInodeChange }, nil},
	{FieldNoRebalance, "rebalance", EffectLive, Format5, func(s *Spec) any { return &s.NoRebalance }, nil},
	{FieldVolumes, "volume", EffectLive, Format5, func(s *Spec) any { return &s.Volumes }, optional(checkVolumes)},
	{FieldBinds, "bind", EffectLive, Format5, func(s *Spec) any { return &s.Binds }, optional(checkBinds)},
	{FieldDevices, "device", EffectLive, Format5, func(s *Spec) any { return &s.Devices }, optional(checkDevices)},
	{FieldNesting, "nesting", EffectNextStart, Format5, func(s *Spec) any { return &s.Nesting }, optional(checkNesting)},
	{FieldProtect, "protect", EffectLive, Format5, func(s *Spec) any { return &s.Protect }, nil},
	{FieldTags, "tag", EffectLive, Format5, func(s *Spec) any { return &s.Tags }, checkTags},
	{FieldUserData, "user-data", EffectNextStart, Format5, func(s *Spec) any { return &s.UserData }, optional(checkUserData)},
	{FieldReplica, "replica", EffectLive, Format5, func(s *Spec) any { return &s.Replica }, optional(checkReplica)},
	{FieldReplicaInterval, "replica-interval", EffectLive, Format5, func(s *Spec) any { return &s.ReplicaInterval }, optional(checkReplicaTime)},
	{FieldMaxDataLoss, "max-data-loss", EffectLive, Format5, func(s *Spec) any { return &s.MaxDataLoss }, optional(checkReplicaTime)},
}

// Params returns the table of container parameters.
func Params() []Param { return slices.Clone(params) }

func (p Param) value(s *Spec) reflect.Value { return reflect.ValueOf(p.at(s)).Elem() }

// IsSet reports whether s has a value for p other than the zero value.
func (p Param) IsSet(s *Spec) bool {
	v := p.value(s)
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() > 0
	}
	return !v.IsZero()
}

// changeable finds a parameter that can be changed.
func changeable(field string) (Param, error) {
	for _, p := range params {
		if p.Field == field && p.Effect != EffectFixed {
			return p, nil
		}
	}
	return Param{}, &InvalidError{"parameter", field, "not one that can be changed",
		"template, storage and privileges are fixed when a container is created; the others are " + strings.Join(FieldNames(), ", ")}
}

// Take returns s with the named fields taken from o. The error is an [InvalidError]: a field that does not exist or can't change.
func (s Spec) Take(o Spec, fields []string) (Spec, error) {
	if len(fields) == 0 {
		return s, &InvalidError{"parameters", "", "none given", "name at least one to change"}
	}
	for _, f := range fields {
		p, err := changeable(f)
		if err != nil {
			return s, err
		}
		p.value(&s).Set(p.value(&o))
		if lift, ok := unlimitedBy[f]; ok && !slices.Contains(fields, lift) { // a new amount is a limit again
			p, _ = changeable(lift)
			p.value(&s).SetZero()
		}
	}
	return s, nil
}

// FieldNames lists the fields that can be changed.
func FieldNames() []string {
	var names []string
	for _, p := range params {
		if p.Effect != EffectFixed {
			names = append(names, p.Field)
		}
	}
	return names
}

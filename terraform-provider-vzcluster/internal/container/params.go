package container

import (
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// params has an attribute for every row of [cluster.Params]. They are applied in that order: volumes take their defaults from the root.
var params = func() (all []param) {
	for _, row := range cluster.Params() {
		if !row.Lifts() {
			all = append(all, special[row.Field].completed(row))
		}
	}
	return all
}()

// names has the attributes that are not called as the last part of their field is.
var names = map[string]string{
	cluster.FieldCPU: "cpus", cluster.FieldMemory: "memory", cluster.FieldDisk: "disk", cluster.FieldSwap: "swap", cluster.FieldDiskInodes: "disk_inodes",
	cluster.FieldCPUUnits: "cpu_units", cluster.FieldCPULimit: "cpu_limit", cluster.FieldCPUMask: "cpu_mask", cluster.FieldNumProc: "processes",
	cluster.FieldIOPrio: "io_priority", cluster.FieldIOLimit: "io_limit", cluster.FieldIOPSLimit: "iops_limit", cluster.FieldBootOrder: "boot_order",
	cluster.FieldNameserver: "nameservers", cluster.FieldSearch: "search_domains", cluster.FieldNoRebalance: "rebalance",
}

type attribute = kind.Attribute

// special has, by field, what does not follow from a parameter's row. A Doc is added to the row's.
var special = map[string]param{
	"storage":               {Attribute: attribute{Mode: kind.Chosen, Doc: "The node's disk is `local`."}, empty: cluster.StorageLocal},
	"template":              {Attribute: attribute{Unless: cluster.FieldApplication, Doc: "A change rebuilds an application container, which keeps its volumes."}},
	cluster.FieldEnv:        {Attribute: attribute{Sensitive: true, Same: sameVariables, Doc: "The state has them."}},
	"net.mac":               {Attribute: attribute{Mode: kind.Chosen}, parse: parseMAC},
	cluster.FieldHostname:   {Attribute: attribute{Mode: kind.Chosen, Doc: "At first its name."}},
	cluster.FieldOnBoot:     {Attribute: attribute{Default: true}},
	cluster.FieldProtect:    {Attribute: attribute{Doc: "Apply `false` before it is destroyed or replaced."}},
	cluster.FieldUserData:   {Attribute: attribute{Sensitive: true, Doc: "The state has it."}},
	cluster.FieldDiskInodes: {Attribute: attribute{Doc: "An image gains more as it grows, which is no drift."}},
	cluster.FieldLayout:     {Attribute: attribute{Mode: kind.Chosen}, get: func(s *spec) any { return string(s.Layout.OrDir()) }},
	cluster.FieldIOPrio:     {Attribute: attribute{Default: int64(cluster.DefaultIOPrio)}, get: ioPriority, set: setIOPriority},
	cluster.FieldNetwork:    {Attribute: attribute{Mode: kind.Chosen, Doc: "`default` is the nodes' bridge."}, empty: cluster.DefaultNetwork},
	cluster.FieldGateway:    {parse: parseIP},
	cluster.FieldNameserver: {parse: parseIP},
	cluster.FieldDevices:    {parse: cluster.ParseDevice},
	cluster.FieldInterfaces: {Attribute: attribute{Nested: interfaceAttributes, Same: sameInterfaces, Doc: "By name."}, get: interfaces, set: setInterfaces},
	cluster.FieldBinds:      {Attribute: attribute{Nested: bindAttributes, Doc: "By mount point."}, get: binds, set: setBinds},
	cluster.FieldVolumes: {get: volumes, set: setVolumes,
		Attribute: attribute{Nested: volumeAttributes, Same: sameVolumes, Doc: "By name. One that is taken out is detached, and keeps its files."}},
	cluster.FieldAddresses: {parse: cluster.ParseAddress,
		Attribute: attribute{Mode: kind.Chosen, Same: sameAddresses, Doc: "Left out, it gets `auto` when it joins a network with a subnet."}},
}

func ioPriority(s *spec) any {
	if s.IOPrio == nil {
		return int64(cluster.DefaultIOPrio)
	}
	return int64(*s.IOPrio)
}

func setIOPriority(s *spec, v any) error {
	if s.IOPrio = new(int(object.As[int64](v))); *s.IOPrio == cluster.DefaultIOPrio {
		s.IOPrio = nil
	}
	return nil
}

// sameVariables takes the names that a viewer gets for the variables with those names.
func sameVariables(want, have object.Object) bool {
	return slices.EqualFunc(object.Strings(want[cluster.FieldEnv]), object.Strings(have[cluster.FieldEnv]),
		func(w, h string) bool { return w == h || cluster.EnvName(w) == h })
}

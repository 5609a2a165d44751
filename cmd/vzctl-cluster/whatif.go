package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// registerPlacement adds the parameters of 'create' that decide where a container can go.
func (s *specFlags) registerPlacement(f *pflag.FlagSet) {
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.registerCreate(all)
	for _, name := range []string{"cpus", "ram", "diskspace", "pool", "constraint", "affinity", "anti-affinity", "spread",
		"network", "bridge", "layout", "cpumask", "storage", "volume"} {
		f.AddFlag(all.Lookup(name))
	}
}

// hypothetical returns the spec of a container with the flags of registerPlacement.
func (s *specFlags) hypothetical() (cluster.Spec, error) {
	s.spec.Template = "any" // of no importance here, but a spec without one is none
	spec, err := s.attach.apply(s.spec.WithDefaults())
	if err != nil {
		return spec, err
	}
	return spec, usage(spec.Validate())
}

// request is what 'create' would ask of the scheduler in a cluster with these defaults.
func (s *specFlags) request(spec cluster.Spec, d scheduler.Defaults) scheduler.Request {
	if spec.Storage == "" && !spec.Unlimited.Disk {
		spec.Layout = cmp.Or(spec.Layout, d.Layout).Stored()
	}
	if !slices.Contains(s.fields, cluster.FieldNetwork) && spec.Net.Bridge == "" {
		spec.Net.Name = d.Network
	}
	return scheduler.Request{Need: spec.Need(), Rules: spec.Rules, Requires: spec.Requirements(), Storage: cluster.Storage{Name: spec.SharedStorage()}}
}

// latitudeFlags adds the options that say how far an evacuation may go.
func latitudeFlags(f *pflag.FlagSet, noMakeRoom *bool, relax func(cluster.RuleKind)) {
	f.BoolVar(noMakeRoom, "no-make-room", false, "move no other container to make room")
	f.Var(&param{typ: "RULE[,RULE...]", set: func(v string) error {
		for _, word := range splitList(v) {
			if err := cluster.RuleKind(word).Validate(); err != nil {
				return err
			}
			relax(cluster.RuleKind(word))
		}
		return nonempty(strings.Join(splitList(v), ""))
	}}, "relax", "break rules of anti-affinity, affinity or constraint where no plan keeps them; 'restore' satisfies them again")
}

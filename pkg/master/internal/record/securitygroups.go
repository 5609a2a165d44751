package record

import (
	"iter"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Settings is the table of a snapshot or a transaction.
type Settings interface {
	Get(name string) (cluster.Setting, bool)
}

// GroupSetting names the setting that holds a security group.
func GroupSetting(name string) string { return "security-group/" + name }

// SecurityGroup finds one.
func SecurityGroup(in Settings, name string) (cluster.SecurityGroup, bool) {
	if s, _ := in.Get(GroupSetting(name)); s.SecurityGroup != nil {
		return *s.SecurityGroup, true
	}
	return cluster.SecurityGroup{}, false
}

// SecurityGroups lists them by name.
func SecurityGroups(st *store.State) (all []cluster.SecurityGroup) {
	for s := range st.Settings().Where(func(s *cluster.Setting) bool { return s.SecurityGroup != nil }) {
		all = append(all, *s.SecurityGroup)
	}
	return all
}

// MembersOf yields the containers that have a security group, or with an empty name any.
func MembersOf(st *store.State, group string) iter.Seq[cluster.Container] {
	return st.Containers().Where(func(c *cluster.Container) bool {
		return group == "" && len(c.Spec.Net.SecurityGroups) > 0 || slices.Contains(c.Spec.Net.SecurityGroups, group)
	})
}

// LostGroups are those of c's security groups that restored masters lack.
func LostGroups(st *store.State, c cluster.Container) (names []string) {
	for _, name := range c.Spec.Net.SecurityGroups {
		if _, ok := SecurityGroup(st.Settings(), name); !ok {
			names = append(names, name)
		}
	}
	return names
}

// GroupBlockers keep a container with lost groups where it is: no node could give it its rules.
func GroupBlockers(st *store.State, c cluster.Container) (found cluster.Blockers) {
	for _, name := range LostGroups(st, c) {
		found = append(found, cluster.Blocker{Code: "firewall-outdated", Reason: "the records lack its security group " + name + ", so it could not start again",
			Remedy: "create that group again, with its rules"})
	}
	return found
}

// HasItsGroups refuses what starts a container with lost groups, or stops it in order to start it again.
func HasItsGroups(st *store.State, c cluster.Container) error {
	if found := GroupBlockers(st, c); found != nil {
		return rpcerr.Refuse("container %s: %v", Label(c), found)
	}
	return nil
}

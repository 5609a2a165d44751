package networks

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// The callers of this file's changes hold the allocator's lock, so no container joins a group meanwhile.

// maxGroupBytes keeps the list of all groups within one answer.
const maxGroupBytes = 2 << 20

func sizeOf(g cluster.SecurityGroup) int { return len(g.Description) + len(strings.Join(g.Rules, "")) }

// CreateGroup stores a security group with some rules.
func CreateGroup(tx *store.Tx, g cluster.SecurityGroup, rules []string, now time.Time) error {
	if err := cmp.Or(g.Validate(), record.RequireFormat(tx.State(), cluster.Format6, "security groups")); err != nil {
		return err
	}
	if _, ok := record.SecurityGroup(tx.Settings(), g.Name); ok {
		return status.Errorf(codes.AlreadyExists, "security group %s exists already; choose another name", g.Name)
	}
	if n := len(record.SecurityGroups(tx.State())); n >= cluster.MaxSecurityGroups {
		return rpcerr.Refuse("security group %s: the cluster has %d groups, which is the limit; remove one", g.Name, n)
	}
	g.Created = now
	return EditGroup(tx, g, rules, nil, now)
}

// EditGroup stores g without the rules in remove, and with those in add.
func EditGroup(tx *store.Tx, g cluster.SecurityGroup, add, remove []string, now time.Time) error {
	had := g.Peers()
	g, err := g.Edited(add, remove)
	if errors.Is(err, cluster.ErrNotInList) {
		return rpcerr.Refuse("security group %s: %v; %s has its rules", g.Name, err, cluster.SecurityGroupRef(g.Name).Do("security-group show"))
	} else if err != nil {
		return err
	}
	for _, peer := range g.Peers() {
		if peer == g.Name || slices.Contains(had, peer) {
			continue
		}
		// One read covers them all, since a transaction has few. A group that it has made itself is not named yet.
		tx.Settings().Watch()
		if _, ok := record.SecurityGroup(tx.State().Settings(), peer); !ok {
			return rpcerr.UnknownSecurityGroup(peer)
		}
	}
	was, _ := record.SecurityGroup(tx.Settings(), g.Name)
	total := sizeOf(g) - sizeOf(was)
	for _, other := range record.SecurityGroups(tx.State()) {
		total += sizeOf(other)
	}
	if total > maxGroupBytes {
		return rpcerr.Refuse("security group %s: the rules and descriptions of all groups would take more than %d MiB; remove some, and let containers share groups", g.Name, maxGroupBytes>>20)
	}
	tx.Settings().Put(cluster.Setting{Name: record.GroupSetting(g.Name), SecurityGroup: &g, Changed: now})
	return nil
}

// RemoveGroup deletes a security group that no container has and no other group names.
func RemoveGroup(tx *store.Tx, name string) error {
	if _, ok := record.SecurityGroup(tx.Settings(), name); !ok {
		return rpcerr.UnknownSecurityGroup(name)
	}
	ref := cluster.SecurityGroupRef(name)
	inUse := func(user string) error {
		return diag.With(cluster.Diagnostic{Code: cluster.CodeInUse, Object: ref, Action: ref.Do("security-group show")},
			rpcerr.Refuse("security group %s: %s; %s lists all that must give it up first", name, user, ref.Do("security-group show")))
	}
	for c := range record.MembersOf(tx.State(), name) {
		return inUse("container " + record.Label(c) + " has it")
	}
	tx.Settings().Watch()
	for _, other := range record.SecurityGroups(tx.State()) {
		if other.Name != name && slices.Contains(other.Peers(), name) {
			return inUse("a rule of group " + other.Name + " names it")
		}
	}
	tx.Settings().Delete(record.GroupSetting(name))
	return nil
}

// Groups lists the security groups, without their members.
func Groups(st *store.State) (all []cluster.SecurityGroupStatus) {
	counts, namedBy := map[string]int{}, map[string][]string{}
	for c := range record.MembersOf(st, "") {
		for _, name := range c.Spec.Net.SecurityGroups {
			counts[name]++
		}
	}
	groups := record.SecurityGroups(st)
	for _, g := range groups {
		for _, peer := range slices.DeleteFunc(g.Peers(), func(name string) bool { return name == g.Name }) {
			namedBy[peer] = append(namedBy[peer], g.Name)
		}
	}
	for _, g := range groups {
		all = append(all, cluster.SecurityGroupStatus{SecurityGroup: g, Containers: counts[g.Name], NamedBy: namedBy[g.Name]})
	}
	return all
}

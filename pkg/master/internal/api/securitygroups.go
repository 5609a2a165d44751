package api

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// CreateSecurityGroup implements the Cluster service.
func (s *Server) CreateSecurityGroup(ctx context.Context, r *vzpb.CreateSecurityGroupRequest) (*vzpb.SecurityGroupResponse, error) {
	st, _, _, err := s.reserve(ctx, "CreateSecurityGroup", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		if err := mayChangeGroup(ctx, tx.State(), r.Name); err != nil { // restored masters can have members without the group
			return "", err
		}
		return r.Name, networks.CreateGroup(tx.Tx, cluster.SecurityGroup{Name: r.Name, Description: r.Description}, r.Rules, now)
	})
	if err != nil {
		return nil, err
	}
	return s.groupInForce(ctx, st, r.Name)
}

// SetSecurityGroup implements the Cluster service.
func (s *Server) SetSecurityGroup(ctx context.Context, r *vzpb.SetSecurityGroupRequest) (*vzpb.SecurityGroupResponse, error) {
	if r.Clear && len(r.Remove) > 0 {
		return nil, rpcerr.Invalid("remove", r.Remove[0], "all rules are replaced anyway", "leave it out")
	}
	st, _, _, err := s.reserve(ctx, "SetSecurityGroup", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		g, ok := record.SecurityGroup(tx.Settings(), r.Name)
		if !ok {
			return "", rpcerr.UnknownSecurityGroup(r.Name)
		}
		if err := mayChangeGroup(ctx, tx.State(), r.Name); err != nil {
			return "", err
		}
		if r.Clear {
			g.Rules = nil
		}
		if r.Description != nil {
			g.Description = *r.Description
		}
		return r.Name, networks.EditGroup(tx.Tx, g, r.Add, r.Remove, now)
	})
	if err != nil {
		return nil, err
	}
	return s.groupInForce(ctx, st, r.Name)
}

// mayChangeGroup leaves the firewall of a privileged container to admins, like its parameters.
func mayChangeGroup(ctx context.Context, st *store.State, name string) error {
	for c := range record.MembersOf(st, name) {
		if c.Spec.Privileged && name != "" {
			return auth.Require(ctx, cluster.RoleAdmin, "the privileged container "+record.Label(c)+" has security group "+name)
		}
	}
	return nil
}

// RemoveSecurityGroup implements the Cluster service.
func (s *Server) RemoveSecurityGroup(ctx context.Context, r *vzpb.RemoveSecurityGroupRequest) (*vzpb.RemoveSecurityGroupResponse, error) {
	_, _, _, err := s.reserve(ctx, "RemoveSecurityGroup", r, func(_ *Term, tx *placement.Txn, _ time.Time) (string, error) {
		return r.Name, networks.RemoveGroup(tx.Tx, r.Name)
	})
	if err != nil {
		return nil, err
	}
	return &vzpb.RemoveSecurityGroupResponse{}, nil
}

// ListSecurityGroups implements the Cluster service.
func (s *Server) ListSecurityGroups(ctx context.Context, r *vzpb.ListSecurityGroupsRequest) (*vzpb.ListSecurityGroupsResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	var all []cluster.SecurityGroupStatus
	if r.Name == "" {
		all = networks.Groups(st)
	} else if g, err := s.groupStatus(st, r.Name); err == nil {
		all = append(all, g)
	} else {
		return nil, rpcerr.ToStatus(err)
	}
	list, err := eachWithJSON[vzpb.SecurityGroupResponse](all)
	return &vzpb.ListSecurityGroupsResponse{SecurityGroups: list}, err
}

func (s *Server) groupStatus(st *store.State, name string) (g cluster.SecurityGroupStatus, err error) {
	t, err := s.leader()
	if err != nil {
		return g, err
	}
	all := networks.Groups(st)
	i := slices.IndexFunc(all, func(g cluster.SecurityGroupStatus) bool { return g.Name == name })
	if i < 0 {
		return g, rpcerr.UnknownSecurityGroup(name)
	}
	g, problem := all[i], firewallProblems(t, st)
	for c := range record.MembersOf(st, name) {
		m := cluster.GroupMember{CTID: c.CTID, Name: c.Name, Node: c.Node, Addresses: c.Spec.Net.FixedAddresses()}
		m.Problem = problem(c).why
		if u := t.Registry.Of(c.Node).UsageOf(c); u != nil {
			m.Dropped = u.Dropped
		}
		g.Members = append(g.Members, m)
	}
	return g, nil
}

// firewallProblem tells why a container may run with other rules than the records have.
type firewallProblem struct {
	why    string // empty: it does not
	node   string
	failed bool // otherwise the node has not answered
}

// firewallProblems returns a function that asks a container's node, and both ends of its migration.
func firewallProblems(t *Term, st *store.State) func(cluster.Container) firewallProblem {
	answered, problems := map[string]bool{}, map[string]map[string]string{}
	return func(c cluster.Container) (found firewallProblem) {
		nodes := []string{c.Node}
		if m := record.OpenMigration(st.Migrations(), c); m != nil && m.Phase != cluster.PhaseAborting && m.Target != c.Node {
			nodes = append(nodes, m.Target)
		}
		for _, node := range nodes {
			if _, asked := answered[node]; !asked {
				answered[node], problems[node] = t.Firewall(st, node)
			}
			if why := problems[node][c.CTID]; why != "" {
				return firewallProblem{"it keeps its former rules on " + node + ": " + why, node, true}
			}
			if mayRun := c.State == cluster.ContainerRunning || c.Want == cluster.WantRunning; mayRun && !answered[node] && found.why == "" {
				found = firewallProblem{"node " + node + " has not confirmed the rules", node, false}
			}
		}
		if lost := record.LostGroups(st, c); c.State == cluster.ContainerRunning && lost != nil {
			return firewallProblem{"it keeps its former rules: the records lack its security group " + lost[0] + "; create that again", c.Node, true}
		}
		return found
	}
}

// unaccounted warns of containers whose rules restored masters do not know, and so cannot change.
func (s *Server) unaccounted() (warning string) {
	t, st := s.term.Load(), s.store.View()
	if t == nil {
		return ""
	}
	var found []string
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		return c.Adopt || c.State == cluster.ContainerRunning && record.LostGroups(st, *c) != nil
	}) {
		found = append(found, record.Label(c))
	}
	seen, _ := t.Registry.Snapshot()
	for _, r := range seen.Nodes {
		if r == nil {
			continue
		}
		for _, cp := range r.Copies {
			if _, known := st.Containers().Get(cp.CTID); !known && cp.State == cluster.CopyRunning {
				found = append(found, cp.CTID)
			}
		}
	}
	if slices.Sort(found); found == nil {
		return ""
	}
	return "the records may lack the security groups of these containers, so they may keep their former rules and members: " + record.Some(found, ", ") + "; see 'verify'"
}

// awaitFirewalls waits for the nodes of some groups' members, and says which have not confirmed the records, or could not apply them.
func (s *Server) awaitFirewalls(ctx context.Context, groups ...string) (warning, failure string) {
	warning = "the leader has changed, so the nodes have not confirmed the change"
	s.awaitNodes(ctx, func(t *Term, st *store.State) (done bool) {
		silent, problem := map[string]bool{}, firewallProblems(t, st)
		warning, failure, done = "", "", true
		for c := range st.Containers().Where(func(c *cluster.Container) bool {
			return slices.ContainsFunc(c.Spec.Net.SecurityGroups, func(name string) bool { return slices.Contains(groups, name) })
		}) {
			if p := problem(c); p.failed {
				failure = "container " + record.Label(c) + ": " + p.why
			} else if p.why != "" {
				n, _ := st.Nodes().Get(p.node)
				silent[p.node], done = true, done && n.State != cluster.NodeOnline
			}
		}
		if len(silent) > 0 {
			warning = "these nodes have not confirmed the change, and keep their former rules until they do: " + record.Some(slices.Sorted(maps.Keys(silent)), ", ")
		}
		return done
	})
	return warning, failure
}

func (s *Server) groupInForce(ctx context.Context, st *store.State, name string) (*vzpb.SecurityGroupResponse, error) {
	warning, failure := s.awaitFirewalls(ctx, name)
	if failure != "" {
		return nil, rpcerr.Refuse("security group %s: the change is stored, but not in force: %s; its node keeps trying", name, failure)
	}
	g, err := s.groupStatus(st, name)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return withJSON(&vzpb.SecurityGroupResponse{Warning: strings.Join(nonEmpty(warning, s.unaccounted()), "; ")}, g)
}

func nonEmpty(texts ...string) []string {
	return slices.DeleteFunc(texts, func(text string) bool { return text == "" })
}

// awaitPeers waits for the containers whose rules name a group that one has joined or left, or in which it has other addresses now.
// setsGroups: the call has named its groups.
func (s *Server) awaitPeers(ctx context.Context, before cluster.Container, st *store.State, setsGroups bool) (warnings []string, _ error) {
	c, _ := st.Containers().Get(before.CTID)
	was, is := before.Spec.Net, c.Spec.Net
	changed := slices.Concat(was.SecurityGroups, is.SecurityGroups)
	if setsGroups && slices.Equal(was.SecurityGroups, is.SecurityGroups) { // it may repeat a call that has left any group
		for _, g := range record.SecurityGroups(st) {
			changed = append(changed, g.Name)
		}
	} else if len(changed) == 0 || slices.Equal(was.SecurityGroups, is.SecurityGroups) && slices.Equal(was.AllAddresses(), is.AllAddresses()) {
		return nil, nil
	}
	freed := slices.DeleteFunc(was.FixedAddresses(), func(ip netip.Addr) bool { return slices.Contains(is.FixedAddresses(), ip) })
	warnings, failed := s.awaitNaming(ctx, st, changed, freed)
	if failed {
		return nil, rpcerr.Refuse("container %s: the change is stored, but not in force for all whose rules name its groups: %s; the nodes keep trying",
			record.Label(c), strings.Join(warnings, "; "))
	}
	return warnings, nil
}

// awaitNaming waits for the containers whose rules name some groups. freed are addresses that members have given up.
// failed: a node has answered that it could not follow.
func (s *Server) awaitNaming(ctx context.Context, st *store.State, groups []string, freed []netip.Addr) (warnings []string, failed bool) {
	var naming []string
	for _, g := range record.SecurityGroups(st) {
		if slices.ContainsFunc(g.Peers(), func(peer string) bool { return slices.Contains(groups, peer) }) {
			naming = append(naming, g.Name)
		}
	}
	var warning, failure string
	if naming != nil {
		warning, failure = s.awaitFirewalls(ctx, naming...)
	}
	warnings = nonEmpty(warning, failure, s.unaccounted())
	if t := s.term.Load(); t != nil && len(warnings) > 0 && len(freed) > 0 {
		_, _ = t.Allocator.Reserve(ctx, func(tx *placement.Txn) error { tx.MarkForeign(freed); return nil }) // it writes nothing
		warnings = append(warnings, fmt.Sprintf("until then they take whoever gets %s for a member of %s; pools skip that for 10 minutes",
			record.Some(freed, " or "), record.Some(slices.Compact(groups), ", ")))
	}
	return warnings, failure != ""
}

// firewallFindings are verify's.
func (s *Server) firewallFindings(st *store.State) (all []cluster.Finding) {
	t := s.term.Load()
	if t == nil {
		return nil
	}
	problem := firewallProblems(t, st)
	for c := range record.MembersOf(st, "") {
		f := cluster.Finding{Code: "firewall-outdated", Severity: cluster.Problem, Object: "container " + record.Label(c)}
		lost := record.LostGroups(st, c)
		if p := problem(c); p.failed && lost == nil {
			f.Text, f.Do = p.why, "see the log of the agent on "+p.node+", which keeps trying"
			all = append(all, f)
		}
		for _, name := range lost {
			f.Text = fmt.Sprintf("the records lack its security group %s, so it keeps its rules while it runs, and cannot start or move", name)
			f.Do = fmt.Sprintf("'vzctl-cluster security-group create %s' with its rules", name)
			all = append(all, f)
		}
	}
	return all
}

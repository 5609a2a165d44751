package cluster

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FieldSecurityGroups names that parameter in a change.
const FieldSecurityGroups = "net.security_groups"

// Bounds of security groups.
const (
	MaxSecurityGroups  = 4096
	MaxGroupRules      = 256 // each port or range of a rule counts as one
	MaxContainerGroups = 8
)

// SecurityGroup is the record of a list of firewall rules. A container with groups accepts only the connections that one of their rules
// allows. It may open any, unless one of them has an outward rule. Since [Format6].
type SecurityGroup struct {
	Name        string    `json:"name"`
	Description string    `json:"description,omitempty"`
	Rules       []string  `json:"rules,omitempty"` // as [ParseFirewallRule] reads them
	Created     time.Time `json:"created"`
}

// SecurityGroupRef names a security group.
func SecurityGroupRef(name string) Ref { return Ref{"security_group", name} }

// Clone returns a deep copy.
func (g SecurityGroup) Clone() SecurityGroup {
	g.Rules = slices.Clone(g.Rules)
	return g
}

var groupNameRE = lazyRegexp(`^[a-z]([a-z0-9_-]{0,61}[a-z0-9])?$`)

// ValidateGroupName checks the name of a security group. The error is an [InvalidError].
func ValidateGroupName(name string) error {
	if !groupNameRE().MatchString(name) || slices.Contains([]string{"any", "none", "all", "from", "to"}, name) {
		return &InvalidError{"security-group", clip(name), "not a name for a security group",
			"use up to 63 lower-case letters, digits, '-' and '_', beginning with a letter; any, none, all, from and to are taken"}
	}
	return nil
}

// Edited returns the group without the rules in remove, and then with those in add, each once and in its standard form. The error is an
// [InvalidError], or wraps [ErrNotInList].
func (g SecurityGroup) Edited(add, remove []string) (SecurityGroup, error) {
	g = g.Clone()
	if len(add)+len(remove) > maxEdit {
		return g, errTooManyRules(len(add) + len(remove))
	}
	for i, text := range slices.Concat(remove, add) {
		r, err := ParseFirewallRule(text)
		if err != nil {
			return g, err
		}
		switch at := slices.Index(g.Rules, r.String()); {
		case i < len(remove) && at < 0:
			return g, fmt.Errorf("cannot remove the rule %q: %w", r, ErrNotInList)
		case i < len(remove):
			g.Rules = slices.Delete(g.Rules, at, at+1)
		case at < 0:
			g.Rules = append(g.Rules, r.String())
		}
	}
	return g, g.Validate()
}

func errTooManyRules(n int) error {
	return &InvalidError{"rule", strconv.Itoa(n), fmt.Sprintf("more than %d rules in a group, where each port or range counts as one", MaxGroupRules),
		"join ports into ranges and addresses into subnets, or use a second group"}
}

// Validate checks what can be checked without knowing the other groups. The error is an [InvalidError].
func (g SecurityGroup) Validate() error {
	if err := ValidateGroupName(g.Name); err != nil {
		return err
	}
	count := 0
	for _, text := range g.Rules {
		r, err := ParseFirewallRule(text)
		if err != nil {
			return err
		}
		count += max(1, len(r.Ports))
	}
	if count > MaxGroupRules {
		return errTooManyRules(count)
	}
	return checkDescription(Param{Flag: "description"}, &Spec{Description: g.Description})
}

// Peers lists the groups that its rules name, each once. The rules are in their standard form.
func (g SecurityGroup) Peers() (names []string) {
	for _, text := range g.Rules {
		rest, peer, _ := strings.CutLast(text, " ")
		if (strings.HasSuffix(rest, " from") || strings.HasSuffix(rest, " to")) && !strings.ContainsAny(peer, ".:") {
			names = append(names, peer)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func checkSecurityGroups(p Param, s *Spec) error {
	all := s.Net.SecurityGroups
	if len(all) > MaxContainerGroups {
		return &InvalidError{p.Flag, strconv.Itoa(len(all)), fmt.Sprintf("more than %d groups", MaxContainerGroups), "give fewer"}
	}
	for i, name := range all {
		if err := ValidateGroupName(name); err != nil {
			return err
		}
		if slices.Contains(all[:i], name) {
			return &InvalidError{p.Flag, name, "given twice", "give each group once"}
		}
	}
	return nil
}

// SecurityGroupStatus is a security group with what uses it.
type SecurityGroupStatus struct {
	SecurityGroup
	Containers int           `json:"containers"`
	NamedBy    []string      `json:"named_by,omitempty"` // the other groups whose rules name it
	Members    []GroupMember `json:"members,omitempty"`  // only if the group was asked for by name
}

// GroupMember is a container that has a security group.
type GroupMember struct {
	CTID      string       `json:"ctid"`
	Name      string       `json:"name,omitempty"`
	Node      string       `json:"node"`
	Addresses []netip.Addr `json:"addresses,omitempty"` // by which rules know it
	// Problem says why it runs with other rules than the records have; empty if it does not.
	Problem string         `json:"problem,omitempty"`
	Dropped *FirewallDrops `json:"dropped,omitempty"`
}

// FixedAddresses returns those of all interfaces that the cluster has given.
func (n Network) FixedAddresses() (all []netip.Addr) {
	for _, a := range n.AllAddresses() {
		if ip := AddrOf(a); ip.IsValid() {
			all = append(all, ip)
		}
	}
	return all
}

// FirewallDrops is what a container's security groups have dropped since it was started, has moved, or got its first group. Broadcasts and
// multicasts are not counted.
type FirewallDrops struct {
	In  uint64 `json:"in"` // packets
	Out uint64 `json:"out"`
	// LastIn and LastOut describe the latest, as the rule that would have allowed it.
	LastIn  string `json:"last_in,omitempty"`
	LastOut string `json:"last_out,omitempty"`
}

// String is for people.
func (d FirewallDrops) String() string {
	text := fmt.Sprintf("%d in, %d out", d.In, d.Out)
	if last := slices.DeleteFunc([]string{d.LastIn, d.LastOut}, func(s string) bool { return s == "" }); len(last) > 0 {
		text += "; last: " + strings.Join(last, "; ")
	}
	return text
}

// FirewallPolicy is the security groups as the leader orders them of a node.
type FirewallPolicy struct {
	Rules   map[string][]string     `json:"rules"`             // by group
	Members map[string][]netip.Addr `json:"members,omitempty"` // of the groups that those rules name
}

// FirewallReport is an agent's answer to a [FirewallPolicy].
type FirewallReport struct {
	Digest   string            `json:"digest"`             // see [PolicyDigest]
	Problems map[string]string `json:"problems,omitempty"` // by CTID: why it has kept its former rules
}

// PolicyDigest identifies an encoded [FirewallPolicy]; empty for none.
func PolicyDigest(encoded []byte) string {
	if len(encoded) == 0 {
		return ""
	}
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:12])
}

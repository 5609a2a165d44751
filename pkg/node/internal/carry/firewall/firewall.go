// Package firewall has the unit for a container's netfilter state: nftables, legacy iptables, ipsets and connection tracking.
// It replays the kernel's own dumps, so the host needs no tools, and the versions of the guest's do not matter.
package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Unit carries the firewall.
type Unit struct {
	IPSets      []nlmsg.Message
	Tables      []table
	Legacy      []legacyTable
	Connections []nlmsg.Message
	Indexes     map[uint32]string // the source's devices
}

// Name implements [carry.Unit].
func (*Unit) Name() string { return "firewall" }

// none begins a list of attributes.
var none nlmsg.Attrs

func message(subsystem, command uint16, family byte, flags uint16, attrs nlmsg.Attrs) nlmsg.Message {
	return nlmsg.Message{Type: subsystem<<8 | command, Flags: flags, Header: []byte{family, 0, 0, 0}, Attrs: attrs}
}

func dump(g *carry.Guest, request nlmsg.Message) (all []nlmsg.Message, err error) {
	type missing uint16 // remembered, because the kernel runs modprobe at each try
	lacks, _ := carry.Keep(g, missing(request.Type), func() (*bool, error) { return new(bool), nil })
	if *lacks {
		return nil, nil
	}
	c, err := g.Netlink(unix.NETLINK_NETFILTER)
	if err == nil {
		all, err = c.Dump(request, len(request.Header))
	}
	if *lacks = nlmsg.Unsupported(err) || errors.Is(err, unix.EINVAL); *lacks { // nfnetlink's answer for an unknown subsystem
		return nil, nil
	}
	return all, err
}

func readRules(g *carry.Guest) (Unit, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() (u Unit, err error) {
		var errs [3]error
		u.IPSets, errs[0] = readIPSets(g)
		u.Tables, errs[1] = readTables(g)
		u.Legacy, errs[2] = readLegacy(g)
		return u, errors.Join(errs[:]...)
	})
}

func (u *Unit) empty() bool { return len(u.IPSets)+len(u.Tables)+len(u.Legacy) == 0 }

// load writes everything into a namespace. A task of the container sends the rules, unless that is nil.
func (u *Unit) load(g *carry.Guest, task *inject.Task) error {
	c, err := g.Netlink(unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	if err := loadIPSets(c, u.IPSets); err != nil {
		return err
	}
	rules := c
	if task != nil {
		rules = c.Through(task.Write)
	}
	for _, t := range u.Tables {
		if err := t.load(rules); err != nil {
			return fmt.Errorf("nftables table %q: %w", t.name(), err)
		}
	}
	for _, t := range u.Legacy {
		if err := t.loadInto(g, task); err != nil {
			return fmt.Errorf("%s table %q: %w", t.Family, t.name(), err)
		}
	}
	return loadConnections(c, u.Connections)
}

func blocker(reason string) cluster.Blocker {
	return cluster.Blocker{Code: "firewall", Reason: reason, Remedy: "remove those rules, or " + carry.RestartRemedy}
}

// refusals finds what a replay would lose.
func (u *Unit) refusals(g *carry.Guest) (found []cluster.Blocker, err error) {
	for _, what := range u.uncarried() {
		found = append(found, blocker("its firewall uses "+what+", whose state cannot be carried"))
	}
	if !g.CRIUHas("socket-creators") && u.looksAtOwners() {
		all, err := g.Sockets()
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, func(s *carry.Socket) bool { return s.IP() && (s.UID != g.IDBase() || s.GID != g.IDBase()) }); i >= 0 {
			found = append(found, g.Stable(all[i].Process.Blocker("firewall", "has a socket that the firewall's rules about owners would take for root's", carry.NeedsCRIU)))
		}
	}
	changed, err := changedBridgeTables(g)
	for _, name := range changed {
		found = append(found, blocker(fmt.Sprintf("it has set up the table %q of ebtables-legacy", name)))
	}
	return found, err
}

// Detect also loads the rules into a scratch namespace: the kernel does not accept everything that it dumps.
func (*Unit) Detect(g *carry.Guest) ([]cluster.Blocker, error) {
	rules, err := readRules(g)
	if err == nil {
		if found, err := rules.refusals(g); err != nil || len(found) > 0 {
			return found, err
		}
	}
	if err == nil && !rules.empty() {
		err = thread.Do(func() error { return rules.trial(g.Container.Spec.Net.All()) })
	}
	if err != nil { // also if they were just being changed; the second look then finds nothing
		return []cluster.Blocker{blocker("its firewall cannot be restored: " + err.Error())}, nil
	}
	return nil, nil
}

func (u *Unit) trial(interfaces []cluster.Interface) error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	for _, f := range interfaces {
		if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: f.Name}, PeerName: "peer-" + f.Name}); err != nil {
			return err
		}
	}
	return here(func(g *carry.Guest) error { return u.load(g, nil) })
}

// Save implements [carry.Saver].
func (u *Unit) Save(g *carry.Guest) (err error) {
	if *u, err = readRules(g); err != nil {
		return err
	}
	if err := carry.Refuse(u.refusals(g)); err != nil || u.empty() { // without rules nothing is tracked
		return err
	}
	g.Require(u, "its firewall")
	if u.Indexes, err = deviceNames(g); err != nil {
		return err
	}
	u.Connections, err = readConnections(g)
	return err
}

func deviceNames(g *carry.Guest) (map[uint32]string, error) {
	all, err := g.Dump(unix.NETLINK_ROUTE, unix.RTM_GETLINK, make([]byte, unix.SizeofIfInfomsg))
	names := map[uint32]string{}
	for _, m := range all {
		names[native.Uint32(m.Header[4:])] = m.Attrs.Text(unix.IFLA_IFNAME)
	}
	return names, err
}

// Restore comes late, because sockets are restored with packets that the rules might drop.
func (u *Unit) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || u.empty() {
		return nil
	}
	names, err := deviceNames(g)
	if err != nil {
		return err
	}
	if !maps.Equal(names, u.Indexes) {
		indexes := map[string]uint32{}
		for index, name := range names {
			indexes[name] = index
		}
		u.reindex(func(index uint32) uint32 { return cmp.Or(indexes[u.Indexes[index]], index) })
	}
	if g.IDBase() != 0 && u.namesOwners() {
		return inject.AsInit(g, func(task *inject.Task) error { return u.load(g, task) })
	}
	return u.load(g, nil)
}

// Inventory implements [carry.Lister].
func (u *Unit) Inventory(g *carry.Guest) (lines []string, err error) {
	if u.empty() {
		return nil, nil
	}
	now, err := readRules(g)
	for _, t := range now.Tables {
		lines = append(lines, fmt.Sprintf("nftables table %q of family %d with %d objects and %d rules", t.name(), t.Family, len(t.Objects), len(t.Rules)))
	}
	for _, t := range now.Legacy {
		lines = append(lines, fmt.Sprintf("%s table %q of %d bytes", t.Family, t.name(), len(t.Entries)))
	}
	return lines, err
}

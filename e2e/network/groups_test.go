//go:build failpoints

package network

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/workload"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

const loadRules failpoint.Step = "host.load-rules"

func ruleFlags(flag string, rules ...string) (args []string) {
	for _, r := range rules {
		args = append(args, flag, r)
	}
	return args
}

// group makes one that is removed with the test. Each lets the fence of a [probe] in.
func group(t *testing.T, name string, rules ...string) {
	t.Helper()
	ctl(t, "security-group create "+name, ruleFlags("--rule", append(rules, fenceRule)...)...)
	t.Cleanup(func() { ctl(t, "security-group remove "+name) })
}

func clientEnd(v6 bool) end {
	if v6 {
		return end{l.HostNet(lab.ClientHost), netip.MustParseAddr(Client6)}
	}
	return end{l.HostNet(lab.ClientHost), netip.MustParseAddr(Client4)}
}

// admits checks whether a connection from the client or a guest reaches a port of each of g's addresses.
func admits(t *testing.T, g Guest, from *Guest, port uint16, want bool) {
	t.Helper()
	for _, ip := range g.Addresses {
		p := probe{subject: end{guestNet(t, g), ip}, peer: clientEnd(ip.Is6()), protocol: "tcp", port: port}
		if from != nil {
			p.peer = endOf(t, *from, ip.Is6())
		}
		harness.Check(t, p.expect(timely(t), want))
	}
}

func TestSecurityGroups(t *testing.T) {
	group(t, "web", "in any")
	group(t, "db", "in tcp 5432 from web", "in tcp "+workload.Port)
	db := start(t, "db", "n1", "--network bridged --ipadd auto --security-group db")
	web := start(t, "web", "n2", "--network bridged --ipadd auto")
	c := connect(t, db)
	admits(t, db, &web, 5432, false)
	ctl(t, "set web --security-group web")
	admits(t, db, &web, 5432, true)
	admits(t, db, nil, 5432, false)
	eventually(t, "the drop is counted", func() bool {
		return strings.Contains(ctl(t, "security-group show db"), "last: in tcp 5432 from "+Client6)
	})
	has(t, ctl(t, "show db"), "security-group", "in, 0 out; last: in tcp 5432")

	t.Run("refusals change nothing", func(t *testing.T) {
		before := ctl(t, "security-group list -j")
		for _, c := range []struct {
			args []string
			code int
			text string
		}{
			{[]string{"security-group", "set", "db", "--rule", "in tcp 22", "--rule", "in tcp 70000"}, 2, "not a port"},
			{[]string{"security-group", "set", "db", "--rule", "in tcp 22 from nobody"}, 3, `"nobody": unknown`},
			{[]string{"security-group", "set", "db", "--rule", "in tcp 22", "--rule-del", "in udp 1"}, 4, "cannot remove"},
			{[]string{"security-group", "create", "db"}, 4, "exists already"},
			{[]string{"security-group", "remove", "db"}, 4, "(db) has it"},
			{[]string{"set", "db", "--security-group", "nobody"}, 3, `"nobody": unknown`},
			{strings.Fields("create x --security-group nobody" + small), 3, `"nobody": unknown`},
		} {
			if r, err := l.CLI(timely(t), c.args...); err != nil || r.Code != c.code || !strings.Contains(r.Stderr, c.text) {
				t.Errorf("%q: exit %d, %q, %v; want exit %d and %q", c.args, r.Code, r.Stderr, err, c.code, c.text)
			}
		}
		has(t, ctl(t, "security-group list -j"), before)
		admits(t, db, nil, 22, false)
	})

	t.Run("connections and flows survive a move, also without their rule", func(t *testing.T) {
		ctl(t, "security-group set db", "--rule-del", "in tcp "+workload.Port)
		var flows []probe
		for _, ip := range db.Addresses {
			p := probe{subject: end{guestNet(t, db), ip}, peer: clientEnd(ip.Is6()), out: true, protocol: "udp", port: 5353, source: 5354}
			harness.Check(t, p.expect(timely(t), true))
			flows = append(flows, p)
		}
		ctl(t, "migrate db --to n2 --standby=false")
		ctl(t, "migrate db --to n1 --standby")
		c.unbroken(t)
		for _, p := range flows {
			p.subject.ns, p.out, p.port, p.source = guestNet(t, db), false, p.source, p.port
			harness.Check(t, p.expect(timely(t), true))
			p.source++
			harness.Check(t, p.expect(timely(t), false))
		}
		admits(t, db, &web, 5432, true)
	})

	ctl(t, "set web --security-group none")
	admits(t, db, &web, 5432, false)
	refused(t, "security-group remove web", 4, "a rule of group db names it")
	ctl(t, "set db --security-group none")
	admits(t, db, nil, 22, true)
}

func TestSecurityGroupsUnderFaults(t *testing.T) {
	group(t, "guard", "in tcp 80")
	group(t, "other", "in tcp 81")
	g := start(t, "guarded", "n1", "--network bridged --ipadd auto --security-group guard --storage "+lab.SharedStorageName+" --ha yes")
	block := "/run/vzcluster/groups/" + g.CTID + ".json.new" // a directory there fails each change
	only := func(t *testing.T, port uint16) {
		t.Helper()
		for _, p := range []uint16{80, 81, 82} {
			admits(t, g, nil, p, p == port)
		}
	}

	t.Run("a failed change of groups keeps the rules", func(t *testing.T) {
		sh(t, "n1", "mkdir "+block)
		refused(t, "set guarded --security-group other", 4, "could not apply")
		only(t, 80)
		ctl(t, "set guarded --security-group guard")
		sh(t, "n1", "rmdir "+block)
		ctl(t, "security-group set other --description again")
		only(t, 80)
	})
	t.Run("a failed first group is reported, and tried again", func(t *testing.T) {
		ctl(t, "set guarded --security-group none")
		sh(t, "n1", "mkdir "+block)
		refused(t, "set guarded --security-group guard", 4, "could not apply")
		refused(t, "set guarded --security-group guard", 4, "could not apply")
		eventually(t, "the problem is shown", func() bool { return strings.Contains(ctl(t, "security-group show guard"), "problem") })
		sh(t, "n1", "rmdir "+block)
		eventually(t, "the rules are in force", func() bool { return !strings.Contains(ctl(t, "security-group show guard"), "problem") })
		only(t, 80)
		ctl(t, "set guarded --security-group guard")
	})
	t.Run("a failed change of rules keeps them, and is tried again", func(t *testing.T) {
		sh(t, "n1", "mkdir "+block)
		r, err := l.CLI(timely(t), "security-group", "set", "guard", "--rule-del", "in tcp 80", "--rule", "in tcp 82")
		if err != nil || r.Code != 4 || !strings.Contains(r.Stderr, "keeps its former rules") {
			t.Errorf("exit %d, %q, %v", r.Code, r.Stderr, err)
		}
		only(t, 80)
		r, _ = l.CLI(timely(t), "verify", "-j")
		has(t, r.Stdout, "firewall-outdated")
		sh(t, "n1", "rmdir "+block)
		eventually(t, "the rules are in force", func() bool { return !strings.Contains(ctl(t, "security-group show guard"), "problem") })
		only(t, 82)
	})
	t.Run("a member's change fails while a rule that names it cannot be loaded", func(t *testing.T) {
		start(t, "joining", "n2", "--network bridged --ipadd auto")
		sh(t, "n1", "mkdir "+block)
		if r, err := l.CLI(timely(t), "security-group", "set", "guard", "--rule", "in tcp 81 from other"); err != nil || r.Code != 4 {
			t.Errorf("exit %d, %q, %v", r.Code, r.Stderr, err)
		}
		refused(t, "set joining --security-group other", 4, "keeps its former rules on n1")
		sh(t, "n1", "rmdir "+block)
		ctl(t, "security-group set guard", "--rule-del", "in tcp 81 from other")
	})
	t.Run("a change of rules waits for the target of a migration", func(t *testing.T) {
		held := arm(t, "n1", failpoint.SourceDump.Before(), g, failpoint.Hold)
		ctl(t, "migrate guarded --to n2 --detach")
		harness.Check(t, held.Wait(timely(t)))
		sh(t, "n2", "mkdir "+block)
		if r, err := l.CLI(timely(t), "security-group", "set", "guard", "--rule-del", "in tcp 82", "--rule", "in tcp 80"); err != nil || r.Code != 4 {
			t.Errorf("exit %d, %q, %v", r.Code, r.Stderr, err)
		}
		sh(t, "n2", "rmdir "+block)
		ctl(t, "security-group set guard", "--rule-del", "in tcp 80", "--rule", "in tcp 82")
		harness.Check(t, held.Release())
		runsOn(t, g, "n2")
		only(t, 82)
		ctl(t, "migrate guarded --to n1")
	})
	t.Run("no port opens without its rules", func(t *testing.T) {
		arm(t, "n2", loadRules.Before(), Guest{}, failpoint.Fail)
		if r, err := l.CLI(timely(t), "migrate", "guarded", "--to", "n2"); err != nil || r.Code == 0 {
			t.Fatalf("the migration has not failed: %v", err)
		}
		runsOn(t, g, "n1")
		ctl(t, "stop guarded --force")
		arm(t, "n1", loadRules.After(), Guest{}, failpoint.Fail)
		refused(t, "start guarded", 4, "security groups")
		has(t, sh(t, "n1", "ip -br link; ls /run/vzcluster/groups"), "!"+g.CTID)
		ctl(t, "start guarded")
		only(t, 82)
	})
	t.Run("a new interface has them", func(t *testing.T) {
		ctl(t, "set guarded --netif eth1,network=vxlan,ip=10.50.0.77 --rate 100mbit")
		peer := start(t, "beside", "n2", "--network vxlan --ipadd auto")
		eth1 := Guest{Container: g.Container, Addresses: []netip.Addr{netip.MustParseAddr("10.50.0.77")}}
		admits(t, eth1, &peer, 82, true)
		admits(t, eth1, &peer, 80, false)
		ctl(t, "set guarded --netif-del eth1 --rate none")
	})
	t.Run("they outlast the agent and a reload of the host's firewall", func(t *testing.T) {
		flow := probe{subject: endOf(t, g, false), peer: clientEnd(false), out: true, protocol: "udp", port: 5353, source: 5354}
		harness.Check(t, flow.expect(timely(t), true))
		only(t, 82)
		sh(t, "n1", "nft flush ruleset")
		harness.Check(t, l.Lab.Kill("n1", lab.RoleNode, syscall.SIGKILL))
		harness.Check(t, probe{subject: flow.subject, peer: flow.peer, protocol: "tcp", port: 80}.expect(timely(t), false))
		harness.Check(t, errors.Join(l.Lab.Start("n1"), l.Lab.WaitReady(timely(t))))
		ctl(t, "security-group set guard", "--rule-del", "in tcp 82", "--rule", "in tcp 80")
		flow.out, flow.port, flow.source = false, flow.source, flow.port
		harness.Check(t, flow.expect(timely(t), true))
		eventually(t, "the counters are found", func() bool {
			var d struct{ Usage cluster.Usage }
			return l.JSON(timely(t), &d, "show", "guarded") == nil && d.Usage.Dropped != nil && d.Usage.Dropped.In >= 4
		})
		only(t, 80)
	})
	t.Run("a destroyed member's address is not given out behind a node's back", func(t *testing.T) {
		ctl(t, "security-group set guard", "--rule", "in tcp 81 from other")
		defer ctl(t, "security-group set guard", "--rule-del", "in tcp 81 from other")
		member, err := l.Start(timely(t), "member", "n2", "--network", "bridged", "--ipadd", "auto", "--security-group", "other")
		harness.Check(t, errors.Join(err, l.Lab.Kill("n1", lab.RoleNode, syscall.SIGTERM))) // that keeps its containers from a failover
		eventually(t, "the agent has ended", func() bool { return l.Lab.Kill("n1", lab.RoleNode, 0) != nil })
		for range 2 {
			left, err := l.CLI(timely(t), "set", "member", "--security-group", "none")
			harness.Check(t, err)
			has(t, left.Stderr, "have not confirmed")
		}
		ctl(t, "set member --security-group other")
		r, err := l.CLI(timely(t), "destroy", "member", "--yes", "--force")
		harness.Check(t, err)
		has(t, r.Stderr, "n1", "whoever gets "+member.Addresses[0].String())
		stranger := start(t, "stranger", "n2", "--network bridged --ipadd auto")
		if slices.ContainsFunc(stranger.Addresses, func(ip netip.Addr) bool { return slices.Contains(member.Addresses, ip) }) {
			t.Errorf("the stranger has %v", stranger.Addresses)
		}
		harness.Check(t, errors.Join(l.Lab.Start("n1"), l.Lab.WaitReady(timely(t))))
	})
	t.Run("a failover needs no state", func(t *testing.T) {
		harness.Check(t, l.Lab.Kill("n1", lab.RoleNode, syscall.SIGKILL)) // its guard stops the container
		runsOn(t, g, "n2")
		only(t, 80)
		harness.Check(t, errors.Join(l.Lab.Start("n1"), l.Lab.WaitReady(timely(t))))
	})
}

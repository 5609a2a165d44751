package firewall

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// withRules moves the test into a new namespace, and loads a script of nft there.
func withRules(t *testing.T, script string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a network namespace needs root")
	}
	runtime.LockOSThread() // never unlocked: the thread goes with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	load(t, script)
}

func load(t *testing.T, script string) {
	t.Helper()
	nft := exec.CommandContext(t.Context(), "nft", "-f", "-")
	nft.Stdin = strings.NewReader(script)
	if out, err := nft.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func shortOfMemory(t *testing.T) {
	t.Helper()
	size := nlmsg.ReadSize
	t.Cleanup(func() { nlmsg.ReadSize = size })
	nlmsg.ReadSize = nlmsg.SureSize
}

// saved returns the one table that a migration would carry.
func saved() (tab table, err error) {
	err = here(func(g *carry.Guest) error {
		g.Still = true
		u, err := readRules(g)
		if err == nil {
			tab = u.Tables[0]
			err = carry.Refuse(u.refusals(g))
		}
		return err
	})
	return tab, err
}

func repeated(n int, text func(i int) string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = text(i)
	}
	return strings.Join(all, ", ")
}

func TestTablesAreReadWholeOrNotAtAll(t *testing.T) {
	const hook = "type filter hook input priority 0;"
	large := strings.Repeat("counter ", 120)
	for name, c := range map[string]struct {
		script string
		rules  int
	}{
		"every kind of use": {`table ip t {
			map ports { type inet_service : verdict; elements = { 1 : jump a, 2 : goto b, 3 : drop }; }
			counter seen {}
			chain in { ` + hook + ` tcp dport vmap @ports; udp dport vmap { 1 : jump a, 5-9 : jump b }; jump { counter; jump a; }; goto b; }
			chain a { counter name seen; }
			chain b { jump a; ` + large + `; drop; }
		}`, 10},
		"verdicts that expire": {`table ip t {
			map ports { type inet_service : verdict; flags timeout; elements = { 1 timeout 1h : jump b }; }
			chain b { tcp dport 22 accept; }
			chain in { ` + hook + ` jump b; ` + large + `; drop; }
		}`, 4},
		"first rule": {`table ip t { chain in { ` + hook + large + `; drop; }; }`, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withRules(t, c.script)
			if tab, err := saved(); len(tab.Rules) != c.rules || err != nil {
				t.Errorf("%d rules, %v", len(tab.Rules), err)
			}
			shortOfMemory(t)
			if tab, err := saved(); len(tab.Rules) != c.rules && err == nil {
				t.Errorf("while memory is short: %d rules", len(tab.Rules))
			}
			if h, err := ReadHost(func(string) bool { return false }); err == nil && (len(h.Tables) != 1 || len(h.Tables[0].nft.Rules) != c.rules) {
				t.Errorf("of a host, while memory is short: %d tables, without an error", len(h.Tables))
			}
		})
	}
}

func TestChainOfManyDevicesIsNotLeftOut(t *testing.T) {
	name := func(i int) string { return fmt.Sprintf("device-name-%03d", i) }
	withRules(t, "")
	for i := 0; i < 200; i += 2 {
		if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name(i)}, PeerName: name(i + 1)}); err != nil {
			t.Fatal(err)
		}
	}
	load(t, "table netdev t { chain a { type filter hook ingress devices = { "+repeated(200, name)+" } priority 0; policy drop; }; }")
	if tab, err := saved(); len(tab.Objects) != 1 || err != nil {
		t.Errorf("%d objects, %v", len(tab.Objects), err)
	}
	shortOfMemory(t)
	if tab, err := saved(); len(tab.Objects) != 1 && err == nil {
		t.Errorf("while memory is short: %d objects", len(tab.Objects))
	}
}

// The kernel goes on with a list after as many elements as it has given, also if it has removed some of those meanwhile.
func TestExpiringElementsHideNoOthers(t *testing.T) {
	const n = 3000
	withRules(t, "table ip t { set s { type ipv4_addr; flags timeout; gc-interval 500ms; elements = { "+
		repeated(n, func(i int) string {
			return fmt.Sprintf("10.0.%d.%d, 11.0.%[1]d.%[2]d timeout %dms", i/250, i%250, 200+i)
		})+" }; }; }")
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		tab, err := saved()
		lasting := map[string]bool{}
		for _, part := range tab.Elements {
			for e := range part.Get(unix.NFTA_SET_ELEM_LIST_ELEMENTS).All {
				if key := e.Value.Get(unix.NFTA_SET_ELEM_KEY).Get(unix.NFTA_DATA_VALUE); key[0] == 10 {
					lasting[string(key)] = true
				}
			}
		}
		if len(lasting) != n || err != nil {
			t.Fatalf("%d of %d lasting elements, %v", len(lasting), n, err)
		}
	}
}

// The kernel no longer lists an expired element, but until its next collection it lists the end of its interval and counts its jump.
func TestExpiredElementsAreLeftBehind(t *testing.T) {
	const gone, stays = " timeout 10ms", " timeout 1h"
	for kind, layouts := range map[string][]string{
		"set s { type ipv4_addr; flags interval,timeout;": {
			"10.0.0.5" + gone,
			"10.0.0.5" + gone + ", 10.0.1.5" + stays,
			"10.0.0.5" + stays + ", 10.0.1.5" + gone,
			"10.0.0.5" + stays + ", 10.0.0.6" + gone + ", 10.0.0.7" + stays + ", 10.0.0.9" + gone + ", 10.0.0.11" + gone,
			"0.0.0.0/8" + gone + ", 10.0.1.5" + stays,
			"10.0.1.5" + stays + ", 255.0.0.0/8" + gone,
			"10.0.1.5" + gone + ", 255.0.0.0/8" + stays,
		},
		"map s { type ipv4_addr : verdict; flags timeout;":                         {"10.0.0.5" + gone + " : jump b, 10.0.0.6" + stays + " : jump b", "10.0.0.5" + gone + " : jump b, * : drop"},
		"map s { type ipv4_addr : verdict; flags interval,timeout;":                {"10.0.0.0/24" + gone + " : jump b, 10.0.2.0/24" + stays + " : jump b", "0.0.0.0/8 : drop, 10.0.0.0/24" + gone + " : jump b, 224.0.0.0/3 : drop"},
		"map s { type ipv4_addr . inet_service : verdict; flags interval,timeout;": {"10.0.0.0/24 . 22" + gone + " : jump b"},
	} {
		for _, elements := range layouts {
			t.Run(kind+elements, func(t *testing.T) {
				withRules(t, "table ip t { chain b { accept; }; "+kind+" elements = { "+elements+" }; }; }")
				time.Sleep(50 * time.Millisecond)
				before := listed(t)
				move(t)
				if after := listed(t); after != before || strings.Count(after, stays) != strings.Count(elements, stays) {
					t.Errorf("it was %s, and is %s", before, after)
				}
			})
		}
	}
}

func listed(t *testing.T) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "nft", "--stateless", "list", "ruleset").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

func TestEndOfAnExpiredFirstIntervalIsLeftBehind(t *testing.T) {
	withRules(t, "table ip t { set s { type ipv4_addr; flags interval,timeout; elements = { 0.0.0.0/8 timeout 10ms, 10.0.1.5 }; }; }")
	time.Sleep(50 * time.Millisecond)
	move(t)
	load(t, "add element ip t s { 0.0.0.0/5 }")
}

func TestElementWhoseTimeAPacketHasExtended(t *testing.T) {
	withRules(t, `table ip t {
		set k { type ipv4_addr; flags dynamic,timeout; timeout 1m; elements = { 127.0.0.1 }; }
		chain out { type filter hook output priority 0; udp dport 2 update @k { ip daddr timeout 1h }; }
	}`)
	if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}); err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.Sendto(fd, nil, 0, &unix.SockaddrInet4{Port: 2, Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	move(t)
	if out, err := exec.CommandContext(t.Context(), "nft", "list", "ruleset").Output(); !regexp.MustCompile(`expires (59m|1h)`).Match(out) {
		t.Errorf("%s, %v", out, err)
	}
}

// A host's ban list has no limit of size, and the kernel may change it during each read.
func TestHostWithAChangingSetIsRead(t *testing.T) {
	withRules(t, "table ip t { chain in { type filter hook input priority 0; policy drop; }; set s { type ipv4_addr; flags timeout; gc-interval 4ms; elements = { "+
		repeated(20000, func(i int) string {
			return fmt.Sprintf("10.0.%d.%d, 11.0.%[1]d.%[2]d timeout %dms", i/250, i%250, 200+i)
		})+" }; }; }")
	if h, err := ReadHost(func(string) bool { return false }); len(h.Tables) != 1 || err != nil {
		t.Errorf("%d tables, %v", len(h.Tables), err)
	}
}

// move takes the test and its table into another new namespace.
func move(t *testing.T) {
	t.Helper()
	tab, err := saved()
	if err != nil {
		t.Fatal(err)
	}
	withRules(t, "")
	if err := withNetfilter(tab.load); err != nil {
		t.Fatal(err)
	}
}

// The agent itself adds tables to a frozen container's namespace.
func TestTransactionsExcuseNoGapInTheFreeze(t *testing.T) {
	withRules(t, "table ip t { chain in { type filter hook input priority 0; "+strings.Repeat("counter ", 120)+"; drop; }; }")
	shortOfMemory(t)
	c, err := nlmsg.Open(unix.NETLINK_NETFILTER)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var wg sync.WaitGroup
	defer wg.Wait()
	end := time.Now().Add(300 * time.Millisecond)
	wg.Go(func() {
		other := table{Family: unix.NFPROTO_INET}
		for i := 0; time.Now().Before(end); i++ {
			if err := commit(c, other.message(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, none.AddText(attrTable, fmt.Sprint("other", i)))); err != nil {
				t.Error(err)
			}
			time.Sleep(time.Millisecond)
		}
	})
	for time.Now().Before(end) {
		if tab, err := saved(); err == nil && len(tab.Rules) != 2 || err != nil && !errors.Is(err, errIncomplete) {
			t.Fatalf("%d rules, %v", len(tab.Rules), err)
		}
	}
}

package fidelity

import (
	"strings"
	"testing"
)

// A knock that has expired must not open the door again, although each hit that is carried gets the present time.
func TestRecentListKeepsOnlyWhatCounts(t *testing.T) {
	g := newGuest(t)
	g.sh(`for list in 1 3600; do
			iptables-nft -A INPUT -p icmp -m recent --name in$list --rdest --rcheck --seconds $list
			iptables-nft -A INPUT -p icmp -d 127.0.0.7 -m recent --name in$list --rdest --set
		done
		ping -c 1 127.0.0.7; sleep 2; grep -q 127.0.0.7 /proc/net/xt_recent/in1`)
	g.migrate()
	if short, long := g.sh("cat /proc/net/xt_recent/in1"), g.sh("cat /proc/net/xt_recent/in3600"); short != "" || !strings.Contains(long, "127.0.0.7") {
		t.Errorf("the list of one second has %q, and that of an hour %q", short, long)
	}
}

// nft stores a device's index, and shows the name that this has now.
func TestRulesFollowTheirDevice(t *testing.T) {
	g := newGuest(t)
	g.sh("ip link add own type veth; ip link del own")
	g.must("set", g.name, "--netif", "eth1")
	g.sh(`nft 'table inet t { set s { type iface_index; elements = { eth1 }; }; chain c { iif eth1 drop; oif != eth1 drop; iif { lo, eth1 } drop; }; }
		table netdev t { chain c { fwd to eth1; }; }'`)
	const index, rules = "cat /sys/class/net/eth1/ifindex", "nft list table inet t; nft list table netdev t"
	indexBefore, before := g.sh(index), g.sh(rules)
	g.migrate()
	if g.sh(index) == indexBefore {
		t.Fatal("eth1 has kept its index")
	}
	if after := g.sh(rules); after != before {
		t.Errorf("the rules were\n%s\nand are\n%s", before, after)
	}
}

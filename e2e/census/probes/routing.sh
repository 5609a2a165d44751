# shellcheck shell=sh

carried_address_attributes() {
	ip addr add 198.51.100.2/24 brd 198.51.100.127 dev eth0 label eth0:1 metric 7
	ip addr add 198.51.100.3/24 dev eth0 valid_lft 9000 preferred_lft 0
	ip addr add 192.0.2.1 peer 192.0.2.2 dev eth0
	ip addr add 203.0.113.1/24 dev eth0 noprefixroute
	ip addr add 239.1.1.1 dev eth0 autojoin
	ip addr add 2001:db8::2/64 dev eth0 nodad home mngtmpaddr metric 9
	ip addr add 2001:db8:a::2/64 dev eth0 nodad noprefixroute
	ip addr add 2001:db8:b::2/64 dev eth0 nodad valid_lft 9000 preferred_lft 9000
	ip addr add 2001:db8:c::2/64 dev eth0 nodad
	ip addrlabel add prefix 2001:db8::/32 dev eth0 label 99
}
show_address_attributes() { ip addr | grep inet | sed 's/nodad //; s/tentative //' && ip maddr show dev eth0 | grep 'inet ' | sort && ip addrlabel; }

# As NetworkManager does, it adds the prefix's route in the kernel's name.
carried_prefix_routes() {
	ip route add 2001:db8:a::/64 dev eth0 proto kernel metric 100
	ip route add 2001:db8:aa::/48 via 2001:db8:a::1
	ip route add 2001:db8:d::/64 dev eth0 proto kernel metric 256 expires 9000
	ip route del 2001:db8:c::/64
}
show_prefix_routes() { ip -6 route | sed 's/[0-9]*sec//'; }

carried_route_attributes() {
	ip route add 192.0.2.64/28 tos 0x10 via 198.51.100.9 src 198.51.100.2 metric 5 realms 3/4 table 1000 proto 99 mtu lock 1300 window 9000 rtt 50ms rttvar 9ms \
		ssthresh 8 cwnd 7 advmss 1200 reordering 5 hoplimit 9 initcwnd 11 features ecn rto_min 90ms initrwnd 12 quickack 1 congctl reno fastopen_no_cookie 1
	ip route add 192.0.2.80/28 nexthop via 198.51.100.8 weight 2 realms 5 nexthop via inet6 2001:db8::9 dev eth0
	ip route add 192.0.2.96/28 via inet6 2001:db8::9 dev eth0
	ip route add 192.0.2.128/28 encap ip id 7 dst 192.0.2.9 ttl 3 dev eth0
	ip route add 2001:db8:1::/48 via 2001:db8::1 pref high expires 9000
	ip route add 2001:db8:2::/48 from 2001:db8:3::/48 dev eth0 2>/dev/null || true # it takes CONFIG_IPV6_SUBTREES
}
show_route_attributes() { ip -d route show table all | grep -v fe80:: | sed 's/[0-9]*sec//' | sort; }

carried_nexthop_attributes() {
	ip nexthop add id 1 via 198.51.100.7 dev eth0 proto 99
	ip nexthop add id 2 encap ip id 7 dst 192.0.2.9 via 198.51.100.8 dev eth0
	ip nexthop add id 3 blackhole
	ip nexthop add id 4 via 192.0.2.77 fdb
	ip nexthop add id 5 group 1,3/2
	ip nexthop add id 6 group 1/2 type resilient buckets 8 idle_timer 60 unbalanced_timer 300
	ip nexthop add id 7 group 4 fdb
	ip route add 192.0.2.112/28 nhid 6
}
show_nexthop_attributes() { ip -d nexthop; }

carried_rule_selectors() {
	ip rule add pref 100 from 192.0.2.0/24 to 198.51.100.0/24 iif lo oif eth0 fwmark 7/0xff table 1000 realms 3 protocol 99
	ip rule add pref 101 ipproto 6 sport 10-20 dport 30 tun_id 8 table 9
	ip rule add pref 102 table 9 suppress_prefixlength 8 suppress_ifgroup 4
	ip rule add pref 103 from 192.0.2.9 goto 32766
	ip rule add pref 104 l3mdev
	ip rule add pref 105 from 192.0.2.10 prohibit
	ip rule add pref 105 uidrange 5-9 table 9
	ip rule add pref 105 from 192.0.2.11 table 8
	ip -6 rule add pref 106 uidrange 1000-1000 table 9
}
show_rule_selectors() { ip -d rule && ip -6 rule; }

carried_neighbour_attributes() {
	ip neigh add 198.51.100.7 lladdr 02:00:00:00:00:07 dev eth0 protocol 99
	ip neigh add 2001:db8::7 lladdr 02:00:00:00:00:07 dev eth0 router
	ip neigh add 198.51.100.11 lladdr 02:00:00:00:00:0b dev eth0 nud stale extern_learn
	ip neigh add 198.51.100.12 lladdr 02:00:00:00:00:0c dev eth0 nud noarp
	ip neigh add 198.51.100.13 dev eth0 managed
	ip neigh add proxy 198.51.100.14 dev eth0
}
show_neighbour_attributes() {
	ip neigh show nud all | grep -E '^(198.51.100.(7|1.)|2001:db8::7) ' | sed -E 's/ *(INCOMPLETE|FAILED|NONE)//' | sort
	ip neigh show proxy
}

carried_neighbour_tables() {
	ip ntable change name arp_cache dev eth0 base_reachable 40000 retrans 700 gc_stale 70000 delay_probe 6000 queue 9 app_probes 1 ucast_probes 4 mcast_probes 5 \
		anycast_delay 900 proxy_delay 700 proxy_queue 9 locktime 500
}
show_neighbour_tables() { ip ntable show name arp_cache dev eth0 | sed 's/refcnt [0-9]* reachable [0-9]*//'; }

denied_bridge_entries() {
	fails '' bridge fdb add 02:00:00:00:00:98 dev eth0 master
	fails '' bridge fdb add 02:00:00:00:00:98 dev eth0 self vlan 5
	fails '' bridge vlan add dev eth0 vid 5
	fails '' bridge mdb add dev eth0 port eth0 grp 239.1.1.2
}

refused_qdisc() { # network: qdisc htb
	tc qdisc add dev eth0 root handle 1: htb && tc class add dev eth0 parent 1: classid 1:1 htb rate 1mbit
	tc filter add dev eth0 parent 1: u32 match u32 0 0 action mirred egress mirror dev lo
}
refused_ipsec_default() { # network: a default policy for IPsec
	ip xfrm policy setdefault fwd block
}
refused_mptcp_endpoint() { # network: objects of mptcp_pm
	needs 'user namespace' ip mptcp endpoint add 127.0.0.9 signal
}
refused_mptcp_limits() { # network: settings of mptcp_pm
	ip mptcp limits set subflows 5
}

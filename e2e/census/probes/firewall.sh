# shellcheck shell=sh

# both4 and both6 add a rule with each of the two interfaces of iptables. No packet reaches these chains.
both4() { iptables-nft "$@" && iptables-legacy "$@"; }
both6() { ip6tables-nft "$@" && ip6tables-legacy "$@"; }
each() {
	while read -r rule; do
		# shellcheck disable=SC2086
		"$@" $rule || { echo "in $rule" >&2 && exit 1; }
	done
}

carried_xtables() {
	ipset create few hash:ip
	for table in filter mangle nat raw; do
		both4 -t $table -N own && both6 -t $table -N own
	done
	each both4 -t mangle -A own <<-'RULES'
		-j AUDIT --type drop
		-p udp -j CHECKSUM --checksum-fill
		-j CLASSIFY --set-class 1:2
		-j CONNMARK --set-mark 3
		-j CONNSECMARK --save
		-j DSCP --set-dscp 4
		-p tcp -j ECN --ecn-tcp-remove
		-j HMARK --hmark-tuple src --hmark-mod 9 --hmark-rnd 1
		-j LOG --log-prefix x
		-j MARK --set-mark 5
		-j NFLOG --nflog-group 6
		-j NFQUEUE --queue-num 7 --queue-bypass
		-j SET --add-set few src
		-p tcp --syn -j TCPMSS --set-mss 1200
		-p tcp -j TCPOPTSTRIP --strip-options 8
		-j TEE --gateway 192.0.2.1 --oif eth0
		-j TOS --set-tos 16
		-p tcp -j TPROXY --on-port 9
		-j TTL --ttl-set 10
		-m addrtype --dst-type LOCAL -m comment --comment x -m cpu --cpu 0 -m devgroup --src-group 1 -m dscp --dscp 1
		-p 51 -m ah --ahspi 5
		-p 50 -m esp --espspi 5
		-p 108 -m ipcomp --ipcompspi 5
		-p 33 -m dccp --dport 5
		-p 132 -m sctp --dport 5
		-p icmp --icmp-type 8
		-p udp --dport 5 -m multiport --sports 1,2 -m length --length 99 -m mac --mac-source 02:00:00:00:00:01 -m mark --mark 1
		-p tcp -m ecn --ecn-tcp-cwr -m tcpmss --mss 99 -m socket
		-m cluster --cluster-total-nodes 2 --cluster-local-node 1 --cluster-hash-seed 1
		-m connbytes --connbytes 9 --connbytes-dir both --connbytes-mode bytes -m connmark --mark 1 -m conntrack --ctstate NEW -m state --state NEW
		-m connlabel --label 1 -m helper --helper ftp -m iprange --src-range 192.0.2.1-192.0.2.9 -m pkttype --pkt-type unicast
		-m physdev --physdev-in eth0 -m policy --dir in --pol none -m realm --realm 1 -m rpfilter -m set --match-set few src
		-m string --algo bm --string x -m time --timestart 01:00 -m tos --tos 16 -m ttl --ttl-eq 9 -m u32 --u32 0=1
		-p tcp -m osf --genre Linux
	RULES
	both4 -A own -m bpf --bytecode '1,6 0 0 1' -j REJECT
	both4 -A own -p tcp -j SYNPROXY --mss 1200
	each both4 -t nat -A own <<-'RULES'
		-j DNAT --to 192.0.2.1
		-j SNAT --to 192.0.2.1
		-j MASQUERADE
		-j NETMAP --to 192.0.2.0/24
		-p tcp -j REDIRECT --to-ports 9
	RULES
	each both4 -t raw -A own <<-'RULES'
		-p tcp -j CT --helper ftp
		-j NOTRACK
		-j TRACE
	RULES
	each both6 -t mangle -A own <<-'RULES'
		-j HL --hl-set 9
		-m dst --dst-len 8 -m eui64 -m frag --fragfirst -m hbh --hbh-len 8 -m hl --hl-eq 9 -m ipv6header --header hop -m rt --rt-type 0 -m srh --srh-tag 1
		-p 58 -m icmp6 --icmpv6-type 128
		-p 135 -m mh --mh-type 1
	RULES
	arptables-nft -N own && arptables-nft -A own -j mangle --mangle-ip-s 192.0.2.1
}
show_xtables() {
	for table in filter mangle nat raw; do
		both4 -t $table -S own && both6 -t $table -S own
	done
	arptables-nft -L own
}

carried_prefix_translation() {
	both6 -t mangle -N prefixes
	for target in DNPT SNPT; do
		needs 'missing kernel module' both6 -t mangle -A prefixes -j $target --src-pfx 2001:db8:1::/48 --dst-pfx 2001:db8:2::/48
	done
}
show_prefix_translation() { both6 -t mangle -S prefixes; }

carried_ebtables() {
	ebtables-nft -t nat -N own
	each ebtables-nft -t nat -A own <<-'RULES'
		-p LENGTH --802_3-sap 0x42
		-p 0x806 --arp-opcode 1 -j arpreply --arpreply-mac 02:00:00:00:00:01
		-p 0x800 --ip-tos 0x10 --mark 1 --log
		-p 0x86dd --ip6-tclass 0x10 --nflog
		--pkttype-type host -j mark --mark-set 1
		-d 01:80:c2:00:00:00 --stp-type 0 -j redirect
		-p 0x8100 --vlan-id 5 -j dnat --to-dst 02:00:00:00:00:01
		--among-src 02:00:00:00:00:01 -j snat --to-src 02:00:00:00:00:01
	RULES
}
show_ebtables() { ebtables-nft -t nat -L own; }

carried_owners() { both4 -N owners && both4 -A owners -m owner --uid-owner 5 --gid-owner 6-9 -j DROP; }
show_owners() { both4 -S owners; }

carried_recent_lists() {
	both4 -N lists
	iptables-nft -A lists -m recent --name banned --rcheck --seconds 3600 --hitcount 3 -j DROP
	ip6tables-legacy -A FORWARD -m recent --name always --update -j DROP
	iptables-nft -A OUTPUT -p icmp --icmp-type 8 -m recent --name banned --rdest --set
	ip6tables-legacy -A OUTPUT -p 58 -d ::1 -m recent --name always --set
	for address in 127.0.0.2 127.0.0.3 127.0.0.3 127.0.0.3 ::1; do
		ping -c 1 $address >/dev/null
	done
}
show_recent_lists() { awk '{ print $1, NF - 7 }' /proc/net/xt_recent/banned /proc/net/xt_recent/always | sort; }

carried_rate_limits() {
	both4 -N rates && both4 -A rates -j RATEEST --rateest-name rate --rateest-interval 250ms --rateest-ewmalog 2s
	both4 -A rates -m limit --limit 5/minute -m hashlimit --hashlimit-name each --hashlimit-upto 5/minute --hashlimit-mode srcip -m connlimit --connlimit-above 5 \
		-m statistic --mode nth --every 3 --packet 0 -m rateest --rateest rate --rateest-gt --rateest-pps 5
}
show_rate_limits() { both4 -S rates; }

carried_expressions() {
	nft 'table inet every {
		counter counted { packets 5 bytes 500; }
		quota spent { over 100 bytes used 10 bytes; }
		limit slow { rate 5/minute; }
		synproxy proxy { mss 1200 wscale 7; }
		ct helper ftp { type "ftp" protocol tcp; }
		ct timeout short { protocol udp; l3proto ip; policy = { replied: 9 }; }
		ct expectation next { protocol tcp; dport 9; timeout 1m; size 5; l3proto ip; }
		set seen { type ipv4_addr; flags dynamic; }
		chain own {
			meta mark & 0xf0 == 0x10 meta length > 99 ip ttl != 3-9 tcp option maxseg size 5 counter packets 1 bytes 2 log prefix "x" reject
			ct state new ct count over 5 add @seen { ip saddr } ip daddr @seen notrack
			fib saddr type local rt mtu 1200 socket transparent 1 ipsec in reqid 1 osf name "Linux"
			meta mark set jhash ip saddr mod 9 meta mark set numgen inc mod 9 limit rate 5/minute quota 9 bytes
			counter name counted quota name spent limit name slow
			tcp dport 1 synproxy mss 1200
			tcp dport 2 tproxy to :9
			tcp dport 3 ct helper set "ftp" ct timeout set "short" ct expectation set "next"
			tcp dport 4 masquerade
			tcp dport 5 redirect to :9
			tcp dport 6 dnat ip to 192.0.2.1
		}
	}
	table netdev every { chain own { dup to eth0; fwd to eth0; }; }'
}
show_expressions() { nft list table inet every && nft list table netdev every; }

refused_recent_revived() { # firewall: only some of its rules still count
	iptables-nft -A FORWARD -m recent --name door --rcheck --seconds 1 -j ACCEPT
	iptables-nft -A FORWARD -m recent --name door --rcheck --seconds 3600 --hitcount 9 -j DROP
	iptables-nft -A OUTPUT -p icmp --icmp-type 8 -m recent --name door --rdest --set
	ping -c 1 127.0.0.9 >/dev/null
	sleep 2
}
refused_supplementary_groups() { # firewall: the supplementary groups of a socket's creator
	iptables-nft -A OUTPUT -m owner --gid-owner 2000 --suppl-groups -j DROP
}
refused_recent_ttl() { # firewall: the TTL of an address
	iptables-nft -A FORWARD -m recent --name same --rcheck --rttl -j ACCEPT
}
refused_xtables_quota() { # firewall: the iptables extension "quota"
	iptables-legacy -A FORWARD -m quota --quota 99
}
refused_xtables_cgroup() { # firewall: the iptables extension "cgroup"
	iptables-nft -A OUTPUT -m cgroup --cgroup 5
}

# shellcheck shell=sh
# create: --device tun

carried_link_attributes() {
	ip link property add dev eth0 altname uplink altname a-name-that-is-longer-than-sixteen-bytes
	ip link set eth0 mtu 1400 txqueuelen 77 alias outside group 5 broadcast 02:ff:ff:ff:ff:ff gso_max_size 16384 gso_max_segs 20 gro_max_size 30000
	ip link set lo address 02:00:00:00:00:01
	ip token set ::1:2 dev eth0
	ip tuntap add dev tun7 mode tun user 5 group 6 pi
	ip link set tun7 gso_max_segs 9 addrgenmode none
	ip link set eth0 promisc on allmulticast on dynamic on trailers off
	ip link set lo multicast on arp off
	ip maddr add 01:80:c2:00:00:0e dev eth0
	bridge fdb add 02:00:00:00:00:99 dev eth0 self
}
show_link_attributes() {
	ip -d link | sed 's/@if[0-9]*//; s/link-netnsid [0-9]*//'
	ip token get dev eth0
	ip maddr show dev eth0 | grep static
	bridge fdb show dev eth0 | grep ^02
}

carried_offloads() { ethtool -K eth0 tx off gro on rxvlan off && ethtool -K lo gso off && ethtool -K tun7 sg off; }
show_offloads() { for device in eth0 lo tun7; do ethtool -k $device; done; }

denied_link_hardware() {
	for setting in 'protodown on' 'protodown_reason 1 on' 'carrier off' 'vf 0 vlan 1'; do
		# shellcheck disable=SC2086
		fails 'not supported' ip link set eth0 $setting
	done
}

denied_ethtool_hardware() {
	for setting in '-G eth0 rx 9' '-A eth0 rx on' '-s eth0 wol g' '--set-eee eth0 eee on' '--set-fec eth0 encoding off' '--cable-test eth0' '--cable-test-tdr eth0' \
		'--set-priv-flags eth0 x on' '--set-module eth0 power-mode-policy high' '-X eth0 equal 1'; do
		# shellcheck disable=SC2086
		fails 'not' ethtool $setting
	done
}

refused_own_device() { # network: "own"
	ip link add own type bridge
}
refused_master() { # network: the master of "eth0"
	ip link set eth0 master own
}
refused_link_mode() { # network: the link mode of "eth0"
	ip link set eth0 mode dormant
}
refused_operational_state() { # network: the operational state of "eth0"
	ip link set eth0 state dormant
}
refused_hardware_address() { # network: MAC
	ip link set eth0 address 02:00:00:00:00:01
}
refused_ethtool_speed() { # network: the ethtool speed of "tun1"
	ip tuntap add dev tun1 mode tun && ethtool -s tun1 speed 100 duplex half
}
refused_ethtool_port() { # network: the ethtool port of "tun1"
	ethtool -s tun1 port fibre
}
refused_ethtool_messages() { # network: the ethtool message level of "tun1"
	ethtool -s tun1 msglvl 7
}
refused_ethtool_coalescing() { # network: the ethtool coalescing of "tun1"
	ethtool -C tun1 rx-frames 3
}
refused_ethtool_channels() { # network: the ethtool channels of "eth0"
	ethtool -L eth0 rx 2
}
refused_tap() { # network: is a tap device
	ip tuntap add dev tap1 mode tap
}
refused_tun_queues() { # network: has several queues
	ip tuntap add dev tun2 mode tun multi_queue
}
refused_tun_headers() { # network: uses virtio headers
	ip tuntap add dev tun3 mode tun vnet_hdr
}

#!/bin/bash
set -euo pipefail

usage() {
	cat <<'TEXT'
Sets a host up as the first of a new vzcluster, or as a member of an existing one. It writes /etc/vzcluster/*.conf and
enables the systemd units. It never changes the host's own link, addresses or default route. After a failure, run the
command again.

Usage:
  vzcluster-setup init [options]              a master and a node on this host; prints the command for the next host
  vzcluster-setup join-command [--as-master]  on a master: print the command for one more host
  vzcluster-setup join [--as-master] OPTIONS  as printed by the two commands above. With --as-master the host becomes a
                                              node and a master; one that is a node already becomes a master too
  vzcluster-setup convert [--nat-address IP]  replace the multicast network of an earlier release by a vxlan network;
                                              run it on the first host, then on each other one
  vzcluster-setup limits                      raise the kernel limits that containers share, as the next boot would. It
                                              lowers none. The package, init and join run this
  vzcluster-setup network | keep-nat          create that multicast network, and keep its NAT rule
                                              (vzcluster-network.service runs these)

Options:
  --name NAME       the node's name (default: the host name)
  --address IP      this host's IPv4 address in the cluster (default: that of the default route, or towards the master)
  --bridge NAME     use this existing bridge instead of creating a network
  --gateway IP      the containers' gateway. Their network is the /16 around it (default: 10.213.0.1)
  --nat-address IP  a spare address of the hosts' LAN for the NAT and for forwarded ports. It moves with the gateway,
                    so that connections survive the maintenance of any host
  --network NAME    the name of the network (default: main)
  --ram-guarantee N init: reserve N per cent of each container's --ram; the rest is shared. 100 never promises memory
                    twice (default: 25)
TEXT
}

etc=/etc/vzcluster
unfinished=$etc/setup.unfinished
octet='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
ipv4="($octet\\.){3}$octet"
label='[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?'
secret='[A-Za-z0-9_.:-]+'
as_master=
# Values go into configuration files unquoted, so each must match its pattern.
declare -A opt=() pattern=([name]=$label [address]=$ipv4 [gateway]=$ipv4 [bridge]='[A-Za-z0-9][A-Za-z0-9_.-]{0,14}' [network]=$label ['ram-guarantee']='(100|[1-9][0-9]?)%?' ['nat-address']=$ipv4
	[master]="$ipv4(,$ipv4)*" [vni]='[1-9][0-9]{0,6}' [token]=$secret ['master-token']=$secret)

die() {
	printf 'error: %s\n' "$*" >&2
	exit 1
}

set_option() {
	[[ $1 =~ ^[a-z-]+$ && -n ${pattern[$1]:-} ]] || die "unknown option '$1'; see 'vzcluster-setup --help'"
	[[ $2 =~ ^${pattern[$1]}$ ]] || die "'$2' is not a valid --$1; see 'vzcluster-setup --help'"
	opt[$1]=$2
}

parse() {
	while (($#)); do
		if [[ $1 == --as-master ]]; then
			as_master=yes
			shift
			continue
		fi
		[[ $1 != --*=* ]] || set -- "${1%%=*}" "${1#*=}" "${@:2}"
		set_option "${1#--}" "${2:-}"
		shift 2
	done
}

load() {
	local saved
	[[ -e $etc/setup.conf ]] || die "this host was not set up by vzcluster-setup; run 'vzcluster-setup init'"
	mapfile -t saved <"$etc/setup.conf"
	parse "${saved[@]}"
}

save() {
	local key
	for key in name address master bridge gateway network vni ram-guarantee; do
		[[ ! -v opt[$key] ]] || echo "--$key=${opt[$key]}"
	done >"$etc/setup.conf.new"
	mv "$etc/setup.conf.new" "$etc/setup.conf"
}

word_after() { awk -v key="$1" '{for (i = 1; i < NF; i++) if ($i == key && !found++) print $(i + 1)}'; }
uplink() { ip -4 -o addr show to "${opt[address]}" | awk 'NR == 1 {print $2}'; }
subnet() { echo "${opt[gateway]%.*.*}.0.0/16"; }
masters() { echo "${opt[master]//,/:7700,}:7700"; }
ctl() { vzctl-cluster --timeout 3m "$@"; }

# multicast: whether the cluster has the network of an earlier release, which this script makes and the cluster does not know.
multicast() { [[ ! -v opt[bridge] && ! -v opt[network] ]]; }

# validate: fills in the defaults. Nothing is changed before it has passed.
validate() {
	local peer
	[[ -d /run/systemd/system ]] || die 'this host does not run systemd; start vzmaster and vznode from its init system'
	[[ -e $unfinished || ! -e $etc/vznode.conf && ! -e /vz/lib/agent.json ]] || die "this host is already a node; its settings are in $etc/vznode.conf"
	[[ ! -v opt[bridge] || ! -v opt[network] && ! -v opt[nat-address] ]] || die 'with --bridge no network is created; leave out --network and --nat-address'
	[[ -v opt[name] ]] || set_option name "$(uname -n | cut -d. -f1 | tr '[:upper:]' '[:lower:]')"
	if [[ ! -v opt[address] ]]; then
		peer=${opt[master]:-$(ip -4 route show default | word_after via)}
		[[ -n $peer ]] || die 'this host has no default route; give its --address'
		set_option address "$(ip -4 route get "${peer%%,*}" | word_after src)"
	fi
	[[ -n $(uplink) ]] || die "${opt[address]} is not an address of this host"
	if [[ -v opt[bridge] ]]; then
		[[ -d /sys/class/net/${opt[bridge]}/bridge ]] || die "there is no bridge ${opt[bridge]}; create it in the host's network configuration"
	elif multicast && [[ -e /sys/class/net/vzbr0 && ! -e /sys/class/net/vzbr0/brif/vxlan-vz ]]; then
		die 'vzbr0 exists already; use it with --bridge vzbr0'
	elif [[ -n $({ ip -4 route show root "$(subnet)" && ip -4 route show match "$(subnet)"; } | sed -E '/^default/d; /dev (vzbr0|vzn[0-9]+) /d') ]]; then
		die "the containers' network $(subnet) overlaps a route of this host; choose another with 'init --gateway'"
	fi
	[[ -e $unfinished ]] || validate_nat_address
}

validate_nat_address() {
	local route
	[[ -v opt[nat-address] ]] || return 0
	route=$(ip -4 route get "${opt[nat-address]}" 2>&1) || true
	[[ $route == "${opt[nat-address]} dev "* ]] || die "--nat-address ${opt[nat-address]} is not a spare address in a LAN of this host"
}

# network: a bridge on each host, joined by multicast VXLAN. The first host is the only gateway.
network() {
	local link
	multicast || return 0
	link=$(uplink)
	[[ -n $link ]] || die "${opt[address]} is not an address of this host; correct it in $etc/*.conf"
	# shellcheck disable=SC2086 # one argument per octet
	[[ -e /sys/class/net/vzbr0 ]] || ip link add vzbr0 address "$(printf '06:76:%02x:%02x:%02x:%02x' ${opt[address]//./ })" type bridge
	[[ -e /sys/class/net/vxlan-vz ]] || ip link add vxlan-vz type vxlan id "${opt[vni]}" group 239.213.0.1 dev "$link" local "${opt[address]}" dstport 4789
	ip link set vxlan-vz master vzbr0 up
	ip link set vzbr0 up
	first_host || return 0
	ip addr replace "${opt[gateway]}/16" dev vzbr0
	load_nat
	echo 1 >/proc/sys/net/ipv4/ip_forward
}

first_host() { [[ ${opt[master]} == "${opt[address]}" ]]; }

load_nat() {
	nft -f - <<-RULES
		table ip vzcluster-nat
		delete table ip vzcluster-nat
		table ip vzcluster-nat {
			chain postrouting {
				type nat hook postrouting priority srcnat
				ip saddr $(subnet) ip daddr != $(subnet) masquerade
			}
		}
	RULES
}

# keep_nat: a reload of the host's firewall flushes all tables, whether systemd knows of it or not.
keep_nat() {
	while multicast && first_host && sleep 3; do
		[[ $(nft list table ip vzcluster-nat 2>&1) == *masquerade* ]] || load_nat
	done
}

# limits: systemd-sysctl sets the values, so that the administrator's files win as they do at a boot.
limits() {
	local dir name want file before
	for dir in /etc /usr/local/lib /usr/lib ''; do
		[[ ! -e $dir/sysctl.d/00-vzcluster.conf ]] || break
	done
	[[ -n $dir ]] || die 'there is no /etc/sysctl.d/00-vzcluster.conf; copy it from packaging/sysctl in the source, or install the package again with dpkg --force-confmiss'
	while IFS=$'= \t\r' read -r name want _ || [[ -n $name ]]; do
		file=/proc/sys/${name//.//}
		[[ $want =~ ^[0-9]+$ && -f $file ]] || continue
		before=$(<"$file")
		((before < want)) || continue
		/usr/lib/systemd/systemd-sysctl --prefix "$name"
		(($(<"$file") >= before)) || echo "$before" >"$file"
	done <"$dir/sysctl.d/00-vzcluster.conf"
}

# start_node: exchanges the token for a certificate first, so that a bad token leaves nothing behind.
start_node() {
	local dns bridge=(--bridge none) flags=(--name "${opt[name]}" --masters "$(masters)" --listen "${opt[address]}:7710")
	[[ -v opt[network] ]] || bridge=(--bridge "${opt[bridge]:-vzbr0}" ${opt[gateway]:+--gateway "${opt[gateway]}"})
	if [[ ! -e $etc/vznode.conf ]]; then
		vznode enroll "${flags[@]}" --token-file /dev/stdin <<<"${opt[token]}"
		dns=$({ cat /run/systemd/resolve/resolv.conf /etc/resolv.conf 2>/dev/null || true; } | sed -En "/ 127\\./d; /^nameserver $ipv4\$/p" | word_after nameserver)
		mkdir -p "$etc"
		touch "$unfinished"
		save
		! multicast || systemctl --quiet enable --now vzcluster-network
		echo "VZNODE_OPTS=${flags[*]} ${bridge[*]}${dns:+ --nameserver $dns}" >"$etc/vznode.conf"
	fi
	(limits) || true # the check reports what stays low
	systemctl --quiet enable --now vznode
	vznode check || echo "The node is set up all the same. Run 'vznode check' again after applying the remedies." >&2
}

# configure_master FLAGS
configure_master() {
	echo "VZMASTER_OPTS=--id ${opt[name]} --listen ${opt[address]}:7700 --raft-listen ${opt[address]}:7701 --http-listen ${opt[address]}:7743 $*" >"$etc/vzmaster.conf"
}

# own_masters: where root's context looks for the masters. The host's agent knows those that join later.
own_masters() { echo "${opt[address]}:7700,${opt[address]}:7710"; }

has_network() { ctl network show "${opt[network]}" >/dev/null 2>&1; }

# create_network: the upper half is the pool, so that addresses which are chosen by hand in the lower one stay free.
create_network() {
	local prefix=${opt[gateway]%.*.*}
	has_network ||
		ctl network create "${opt[network]}" --driver vxlan --subnet "$(subnet)" --gateway "${opt[gateway]}" --range "$prefix.128.1-$prefix.255.254" \
			--nat ${opt[nat-address]:+--nat-address "${opt[nat-address]}"} "$@"
	ctl network default "${opt[network]}"
}

# default_layout: only in an image do files keep their identity when they move.
default_layout() {
	if [[ $(ctl -j node show "${opt[name]}") == *'"no_image"'* ]]; then
		echo "This host cannot hold images ('vznode check' says why), so containers get directories. Change that with 'vzctl-cluster layout --default image'." >&2
	else
		ctl layout --default image
	fi
}

join_command() {
	local key token line='vzcluster-setup join' list
	[[ -e $etc/vzmaster.conf ]] || die "this host is no master; run 'vzcluster-setup join-command' on one"
	list=$(ctl master list -H -o api | sed -En "s/^($ipv4):7700 *\$/\\1/p" | paste -sd,)
	opt[master]=${list:-${opt[master]}}
	if [[ $as_master ]]; then
		token=$(ctl master token)
		line+=" --as-master --master-token $token"
		# Among other masters, one that has lost its disk must not begin a cluster of its own.
		sed -Ei "/--join/!s/ --bootstrap\$/ --join ${opt[address]}:7710/" "$etc/vzmaster.conf"
	fi
	token=$(ctl node token)
	for key in master bridge gateway network; do line+=${opt[$key]:+ --$key ${opt[$key]}}; done
	! multicast || line+=" --vni ${opt[vni]}"
	echo "$line --token $token"
}

init() {
	[[ ! $as_master ]] || die "the first host is a master anyway; leave out --as-master"
	if [[ -e $unfinished && -e $etc/setup.conf ]]; then
		load
		first_host || die "this host has begun to join a cluster; run that command again"
	fi
	[[ -v opt[bridge] ]] || : "${opt[gateway]:=10.213.0.1}" "${opt[network]:=main}"
	[[ ${opt[network]:-} != default ]] || die "'default' is the name of the nodes' own bridge; choose another --network"
	validate
	opt[master]=${opt[address]}
	if [[ ! -e $etc/vzmaster.conf ]]; then # else an interrupted run continues
		vzmaster init --id "${opt[name]}" --masters "$(own_masters)" | sed '/^next:/d'
		configure_master --bootstrap
	fi
	systemctl --quiet enable --now vzmaster
	[[ -e $etc/vznode.conf ]] || opt[token]=$(ctl node token)
	start_node
	until [[ $(ctl node list) == *online* ]]; do
		((SECONDS < 600)) || die "the agent does not report; see 'journalctl -u vznode'"
		sleep 1
	done
	default_layout
	ctl placement set "ram-guarantee=${opt[ram-guarantee]:=25}" >/dev/null
	echo "Each container is guaranteed ${opt[ram-guarantee]%\%} % of its --ram. Change that with 'vzctl-cluster placement set ram-guarantee=N%'."
	if [[ -v opt[network] ]]; then
		create_network ${opt[vni]:+--vni "${opt[vni]}"}
		echo "Containers get an address in $(subnet), or the one that you give, such as --ipadd ${opt[gateway]%.*.*}.1.1/16."
	fi
	rm -f "$unfinished"
	echo "The web page is at https://${opt[address]}:7743; 'vzctl-cluster ui' prints a login link."
	echo "The cluster is up, with one master. For each of two more, run 'vzcluster-setup join-command --as-master' here."
	echo "For a host that is only a node, run this there ('vzcluster-setup join-command' prints one for each further host):"
	join_command
}

join() {
	local others
	[[ -v opt[master] && -v opt[token] && (-v opt[bridge] || (-v opt[gateway] && (-v opt[network] || -v opt[vni]))) ]] ||
		die "options are missing; run 'vzcluster-setup join-command' on a master"
	[[ ! $as_master || -v opt[master-token] ]] ||
		die "this command admits only a node; run 'vzcluster-setup join-command --as-master' on a master, and the command that it prints here"
	[[ $as_master || ! -v opt[master-token] ]] || die '--master-token needs --as-master'
	[[ ! -v opt[nat-address] ]] || die "--nat-address belongs to the network; see 'vzctl-cluster network set --help'"
	others=$(masters)
	if [[ $as_master && -e $etc/vznode.conf ]]; then
		[[ -e $unfinished || ! -e $etc/vzmaster.conf ]] || die "this host is already a node and a master; its settings are in $etc"
		load
	else
		validate
		start_node
	fi
	[[ ! $as_master ]] || start_master "$others"
	rm -f "$unfinished"
	echo "Node ${opt[name]} has joined${as_master:+ as a master}."
}

# start_master ADDRESSES: joins the masters there.
start_master() {
	local short=${opt[name]:0:58} # so that the user's name is short enough
	while [[ $short == *- ]]; do short=${short%-}; done
	if [[ ! -e $etc/vzmaster.conf ]]; then
		vzmaster enroll --id "${opt[name]}" --join "$1" --user "root-$short" --masters "$(own_masters)" --token-file /dev/stdin <<<"${opt[master-token]}"
		touch "$unfinished"
		configure_master --join "$1,${opt[address]}:7710"
	fi
	systemctl --quiet enable --now vznode vzmaster
	ctl --masters "$1" master add "${opt[name]}" --api "${opt[address]}:7700" --raft "${opt[address]}:7701"
}

# on_bridge: the containers whose eth0 is on the multicast network, each with its addresses.
on_bridge() { ctl list -a -H -o ctid,network,bridge,ip | awk '$2 == "-" && ($3 == "-" || $3 == "vzbr0") {$2 = $3 = ""; print}'; }

# move_containers: the new network takes the subnet and the gateway's address over, and then the containers.
move_containers() {
	local ctid rest list known failed=
	validate_nat_address
	ctl network default >/dev/null
	[[ $(ctl node list -H -o status) != *offline* ]] || die "a node is offline; bring it back or remove it first"
	list=$(on_bridge)
	while read -r ctid rest; do
		[[ ${rest:--} == - || " $rest" =~ ^([ ,]+${opt[gateway]%.*.*}\.[0-9./]+)+$ ]] ||
			die "container $ctid has an address outside $(subnet) ($rest); give it another, or put it into another network"
	done <<<"$list"
	! has_network || [[ $(ctl network show "${opt[network]}") == *"$(subnet)"* ]] || die "there is a network ${opt[network]} already; choose another name with --network"
	trap 'has_network || systemctl start vzcluster-network' EXIT
	systemctl stop vzcluster-network
	[[ ! -e /sys/class/net/vzbr0 ]] || ip addr flush dev vzbr0 to "${opt[gateway]}"
	if ! has_network; then
		systemctl try-restart vzmaster # on a busy host it looks at the addresses only now and then
		while known=$(ctl -j node show "${opt[name]}" && ctl -j master list); [[ $known =~ [\"\ ]"${opt[gateway]}"[\"\ /] ]]; do
			((SECONDS < 600)) || die "the cluster still has ${opt[gateway]} as an address of this host; see 'journalctl -u vznode -u vzmaster'"
			sleep 1
		done
	fi
	create_network --anti-spoofing no
	trap - EXIT
	# The containers keep their name servers and their clients. Before store format 6 there is nothing to turn off.
	[[ $(ctl -j network show "${opt[network]}") != *'"allow_inbound"'* ]] || ctl network set "${opt[network]}" --dns no --allow-inbound yes
	while read -r ctid rest; do
		[[ -z $ctid ]] || ctl set "$ctid" --network "${opt[network]}" </dev/null || failed+=" $ctid"
	done <<<"$list"
	[[ -z $failed ]] || die "these containers are still on the old network, without a gateway:$failed; correct that and run this again"
}

convert() {
	local network=${opt[network]:-main} port
	unset 'opt[network]'
	load
	multicast || die 'this host has no multicast network to convert'
	opt[network]=$network
	! first_host || move_containers
	for port in /sys/class/net/vzbr0/brif/*; do
		[[ ! -e $port || $port == */vxlan-vz ]] ||
			die "${port##*/} is still on vzbr0; run 'vzcluster-setup convert' on the first host, and give further interfaces the network with 'set --netif'"
	done
	systemctl --quiet disable --now vzcluster-network
	[[ ! -e /sys/class/net/vxlan-vz ]] || ip link del vxlan-vz
	[[ ! -e /sys/class/net/vzbr0 ]] || ip link del vzbr0
	nft 'add table ip vzcluster-nat; delete table ip vzcluster-nat'
	sed -Ei "/^VZNODE_OPTS=/{s/--bridge vzbr0/--bridge none/; s/ --gateway ${opt[gateway]}//}" "$etc/vznode.conf"
	unset 'opt[vni]'
	save
	systemctl restart vznode
	echo "Node ${opt[name]} has only the network ${opt[network]} now."
}

if [[ $# == 0 || " $* " =~ \ (-h|--help)\  ]]; then
	usage
	exit
fi
parse "${@:2}"
[[ $EUID == 0 ]] || die 'run this as root'
case $1 in
init | join | convert | limits) "$1" ;;
join-command | network | keep-nat)
	load
	"${1/-/_}"
	;;
*) die "unknown command '$1'; see 'vzcluster-setup --help'" ;;
esac

#!/bin/bash
set -euo pipefail

usage() {
	cat <<'TEXT'
Sets a host up as the first of a new vzcluster, or as a node of an existing one. It writes /etc/vzcluster/*.conf and
enables the systemd units. It never changes the host's own link, addresses or default route.

Usage:
  vzcluster-setup init [options]    a master and a node on this host; prints the command for the next host
  vzcluster-setup join-command      on the first host: print the command for one more host
  vzcluster-setup join OPTIONS      as printed by the two commands above
  vzcluster-setup network           create the default network (vzcluster-network.service runs this)

Options:
  --name NAME       the node's name (default: the host name)
  --address IP      this host's IPv4 address in the cluster (default: that of the default route, or towards the master)
  --bridge NAME     use this existing bridge instead of creating the default network
  --gateway IP      the containers' gateway. The default network is the /16 around it (default: 10.213.0.1)
TEXT
}

etc=/etc/vzcluster
octet='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])'
ipv4="($octet\\.){3}$octet"
# Values go into configuration files unquoted, so each must match its pattern.
declare -A opt=() pattern=([name]='[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?' [address]=$ipv4 [gateway]=$ipv4 [bridge]='[A-Za-z0-9][A-Za-z0-9_.-]{0,14}'
	[master]=$ipv4 [vni]='[1-9][0-9]{0,6}' [token]='[A-Za-z0-9_.:-]+')

die() {
	printf 'error: %s\n' "$*" >&2
	exit 1
}

set_option() {
	[[ $1 =~ ^[a-z]+$ && -n ${pattern[$1]:-} ]] || die "unknown option '$1'; see 'vzcluster-setup --help'"
	[[ $2 =~ ^${pattern[$1]}$ ]] || die "'$2' is not a valid --$1; see 'vzcluster-setup --help'"
	opt[$1]=$2
}

parse() {
	while (($#)); do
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

word_after() { awk -v key="$1" '{for (i = 1; i < NF; i++) if ($i == key && !found++) print $(i + 1)}'; }
uplink() { ip -4 -o addr show to "${opt[address]}" | awk 'NR == 1 {print $2}'; }
subnet() { echo "${opt[gateway]%.*.*}.0.0/16"; }

# validate: fills in the defaults. Nothing is changed before it has passed.
validate() {
	local peer
	[[ -d /run/systemd/system ]] || die 'this host does not run systemd; start vzmaster and vznode from its init system'
	[[ ! -e $etc/vznode.conf && ! -e /vz/lib/agent.json ]] || die "this host is already a node; its settings are in $etc/vznode.conf"
	[[ -v opt[name] ]] || set_option name "$(uname -n | cut -d. -f1 | tr '[:upper:]' '[:lower:]')"
	if [[ ! -v opt[address] ]]; then
		peer=${opt[master]:-$(ip -4 route show default | word_after via)}
		[[ -n $peer ]] || die 'this host has no default route; give its --address'
		set_option address "$(ip -4 route get "$peer" | word_after src)"
	fi
	[[ -n $(uplink) ]] || die "${opt[address]} is not an address of this host"
	if [[ -v opt[bridge] ]]; then
		[[ -d /sys/class/net/${opt[bridge]}/bridge ]] || die "there is no bridge ${opt[bridge]}; create it in the host's network configuration"
	elif [[ -e /sys/class/net/vzbr0 && ! -e /sys/class/net/vzbr0/brif/vxlan-vz ]]; then
		die 'vzbr0 exists already; use it with --bridge vzbr0'
	elif [[ -n $({ ip -4 route show root "$(subnet)" && ip -4 route show match "$(subnet)"; } | sed '/^default/d; /dev vzbr0/d') ]]; then
		die "the default network $(subnet) overlaps a route of this host; choose another with 'init --gateway'"
	fi
}

# network: a bridge on each host, joined by multicast VXLAN. The first host is the only gateway, so NAT state survives a migration.
network() {
	local link
	link=$(uplink)
	[[ -n $link ]] || die "${opt[address]} is not an address of this host; correct it in $etc/*.conf"
	# shellcheck disable=SC2086 # one argument per octet
	[[ -e /sys/class/net/vzbr0 ]] || ip link add vzbr0 address "$(printf '06:76:%02x:%02x:%02x:%02x' ${opt[address]//./ })" type bridge
	[[ -e /sys/class/net/vxlan-vz ]] || ip link add vxlan-vz type vxlan id "${opt[vni]}" group 239.213.0.1 dev "$link" local "${opt[address]}" dstport 4789
	ip link set vxlan-vz master vzbr0 up
	ip link set vzbr0 up
	[[ ${opt[master]} == "${opt[address]}" ]] || return 0
	ip addr replace "${opt[gateway]}/16" dev vzbr0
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
	echo 1 >/proc/sys/net/ipv4/ip_forward
}

# start_node: exchanges the token for a certificate first, so that a bad token leaves nothing behind.
start_node() {
	local key dns flags=(--name "${opt[name]}" --masters "${opt[master]}:7700" --listen "${opt[address]}:7710" --bridge "${opt[bridge]:-vzbr0}")
	vznode enroll "${flags[@]}" --token-file /dev/stdin <<<"${opt[token]}"
	unset 'opt[token]'
	dns=$({ cat /run/systemd/resolve/resolv.conf /etc/resolv.conf 2>/dev/null || true; } | sed -En "/ 127\\./d; /^nameserver $ipv4\$/p" | word_after nameserver)
	mkdir -p "$etc"
	for key in "${!opt[@]}"; do echo "--$key=${opt[$key]}"; done >"$etc/setup.conf"
	[[ -v opt[bridge] ]] || systemctl --quiet enable --now vzcluster-network
	echo "VZNODE_OPTS=${flags[*]}${opt[gateway]:+ --gateway ${opt[gateway]}}${dns:+ --nameserver $dns}" >"$etc/vznode.conf"
	systemctl --quiet enable --now vznode
	vznode check || echo "The node is set up all the same. Run 'vznode check' again after applying the remedies." >&2
}

new_token() { vzctl-cluster --masters "${opt[master]}:7700" --timeout 3m node token; }

join_command() {
	local key line='vzcluster-setup join' token
	token=$(new_token)
	for key in master bridge gateway vni; do line+=${opt[$key]:+ --$key ${opt[$key]}}; done
	echo "$line --token $token"
}

init() {
	[[ -v opt[bridge] ]] || : "${opt[gateway]:=10.213.0.1}" "${opt[vni]:=$((RANDOM + 1))}"
	validate
	opt[master]=${opt[address]}
	if [[ ! -e $etc/vzmaster.conf ]]; then # else an interrupted run continues
		vzmaster init --id "${opt[name]}" --masters "${opt[master]}:7700" | sed '/^next:/d'
		echo "VZMASTER_OPTS=--id ${opt[name]} --listen ${opt[master]}:7700 --raft-listen ${opt[master]}:7701 --http-listen ${opt[master]}:7743 --bootstrap" >"$etc/vzmaster.conf"
	fi
	systemctl --quiet enable --now vzmaster
	opt[token]=$(new_token)
	start_node
	until [[ $(vzctl-cluster node list) == *online* ]]; do
		((SECONDS < 600)) || die "the agent does not report; see 'journalctl -u vznode'"
		sleep 1
	done
	[[ -v opt[bridge] ]] || echo "Give containers addresses in $(subnet), such as --ipadd ${opt[gateway]%.*.*}.1.1/16."
	echo "The web page is at https://${opt[master]}:7743; 'vzctl-cluster ui' prints a login link."
	echo "The cluster is up. Run this on the next host ('vzcluster-setup join-command' prints one for each further host):"
	join_command
}

join() {
	[[ -v opt[master] && -v opt[token] && (-v opt[bridge] || (-v opt[vni] && -v opt[gateway])) ]] ||
		die "options are missing; run 'vzcluster-setup join-command' on the first host"
	validate
	start_node
	echo "Node ${opt[name]} has joined."
}

if [[ $# == 0 || " $* " =~ \ (-h|--help)\  ]]; then
	usage
	exit
fi
parse "${@:2}"
[[ $EUID == 0 ]] || die 'run this as root'
case $1 in
init | join) "$1" ;;
join-command | network)
	load
	"${1/-/_}"
	;;
*) die "unknown command '$1'; see 'vzcluster-setup --help'" ;;
esac

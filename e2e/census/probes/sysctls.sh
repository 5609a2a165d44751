# shellcheck shell=sh

# bump FILE: gives a setting the nearest value that the kernel takes, in its first number.
bump() {
	old=$(cat "$1" 2>/dev/null) || return 0
	first=${old%%[!0-9-]*}
	for new in $((first + 1)) $((first + 10)) $((first - 1)) $((first + 1000)) $((first * 2)) 128 1024; do
		if echo "$new${old#"$first"}" 2>/dev/null >"$1" && [ "$(cat "$1")" != "$old" ]; then
			return
		fi
	done
	echo "$1" >>/unchanged
}

# Each one that this kernel has. Those of all and default come first, since they overwrite others.
carried_network_sysctls() {
	cd /proc/sys/net || exit
	find . -type f -perm 644 | grep -vE '/(mptcp/enabled|disable_ipv6|nf_log/.*|base_reachable_time|retrans_time|nf_hooks_lwtunnel|addr_gen_mode|stable_secret|tcp_congestion_control|tcp_fastopen_key|path_manager|scheduler|child_ns_mode|ip_local_reserved_ports|rps_default_mask|ratemask|txrehash)$' >/names
	for file in $(grep -E '/(all|default)/' /names) $(grep -vE '/(all|default)/' /names); do
		bump "$file"
	done
	echo reno >ipv4/tcp_congestion_control
	echo 00000001-00000002-00000003-00000004 >ipv4/tcp_fastopen_key
	echo 1000-1010 >ipv4/ip_local_reserved_ports
	echo 0-3 >ipv6/icmp/ratemask
	echo 2001:db8::5 >ipv6/conf/lo/stable_secret
	echo 1 >ipv6/conf/lo/addr_gen_mode
	echo 1 >ipv6/conf/default/disable_ipv6
	echo 33 >ipv4/neigh/lo/base_reachable_time
	echo 200 >ipv4/neigh/lo/retrans_time
	echo nfnetlink_log >netfilter/nf_log/2
	[ ! -e core/rps_default_mask ] || echo 1 >core/rps_default_mask
	[ ! -e vsock/child_ns_mode ] || echo local >vsock/child_ns_mode
	! cat /unchanged >&2 2>/dev/null
}
show_network_sysctls() { find /proc/sys/net -type f -perm 644 -exec grep -s . {} + || true; }

carried_mptcp_enabled() { needs 'Invalid argument' sh -c 'echo 1 >/proc/sys/net/mptcp/enabled'; }
show_mptcp_enabled() { cat /proc/sys/net/mptcp/enabled; }

carried_ipc_sysctls() {
	cd /proc/sys || exit
	for file in fs/mqueue/* kernel/msg[m_]* kernel/sem kernel/*m_next_id kernel/shmmni; do
		bump "$file"
	done
	echo 123456789 | tee kernel/shmall >kernel/shmmax
	echo 1 >kernel/shm_rmid_forced
	! cat /unchanged >&2 2>/dev/null
}
show_ipc_sysctls() { grep . /proc/sys/fs/mqueue/* /proc/sys/kernel/msg* /proc/sys/kernel/sem* /proc/sys/kernel/shm*; }

# Before Linux 6.14 it is the host's.
carried_pid_limit() { echo 30000 2>/dev/null >/proc/sys/kernel/pid_max || [ ! -w /proc/sys/kernel/pid_max ]; }
show_pid_limit() { cat /proc/sys/kernel/pid_max; }

denied_user_limits() {
	for file in /proc/sys/user/*; do
		fails 'Permission denied' sh -c "echo 5 >$file"
	done
}

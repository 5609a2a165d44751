#!/bin/bash
# Loads br_netfilter, for the lab's host with Docker's firewall. That makes the machine's own bridges filter too, which is undone.
set -euo pipefail
# shellcheck source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

if [[ ! -e /proc/sys/net/bridge ]] && modprobe br_netfilter; then
	sysctl -q net.bridge.bridge-nf-call-{ip,ip6,arp}tables=0
	say br_netfilter loaded
fi

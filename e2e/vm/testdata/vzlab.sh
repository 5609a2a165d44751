#!/bin/sh
# Runs the lab of `make demo` inside a VM, with the programs and the template beside this script.
set -eux
cd "$(dirname "$0")"
./vzlab up --masters 1 --nodes 2 --wait 6m --master-arg=--report-period=4s --master-arg=--lease=3m --master-arg=--disk-limit=5m \
	--master-arg=--prepare-timeout=4m --master-arg=--switch-timeout=4m
trap './vzlab down' EXIT
eval "$(./vzlab env)"
./vzctl-cluster template import busybox busybox.tar
./vzctl-cluster create web --ostemplate busybox --ram 64M --ipadd 10.77.1.1/16 --on n1 --start
./vzctl-cluster migrate web --to n2 --mode precopy
./vzlab exec client -- bash -c 'exec 3<>/dev/tcp/10.77.1.1/80; printf "GET / HTTP/1.0\r\n\r\n" >&3; grep "It works" <&3'
trap - EXIT
./vzlab down
./vzlab leftovers

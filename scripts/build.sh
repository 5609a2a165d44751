#!/bin/bash
# build.sh PROGRAM...: builds programs into bin/. failpoints/NAME has failpoints, and race/NAME the race detector too.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=common.sh
. scripts/common.sh
: "${GOTAGS:?run it by make}" "${GO_LDFLAGS:?run it by make}"

# Programs that are named after their directory. They are built by one command, which compiles and links them side by side.
declare -A together=([vzmaster]=cmd [vznode]=cmd [vzctl-cluster]=cmd [vzlab]=e2e/lab [vzetcd]=e2e/lab [vzprobe]=e2e/redisprobe
	[vznode-helper]=pkg/node/internal)

# build OUTPUT [FLAG...] PACKAGE...: the compiler is faster if it collects its garbage less often.
build() { GOGC=400 GOMEMLIMIT=1GiB go build -tags "$GOTAGS" -ldflags "$GO_LDFLAGS" -o "$@"; }

# The agent comes with its helper.
for name; do [[ ${name#*/} != vznode ]] || set -- "$@" "$name-helper"; done

plain=() failpoints=() race=() others=()
for name; do
	case $name in
	failpoints/*) failpoints+=("./${together[${name#*/}]}/${name#*/}") ;;
	race/*) race+=("./${together[${name#*/}]}/${name#*/}") ;;
	*) if [[ -v together[$name] ]]; then plain+=("./${together[$name]}/$name"); else others+=("$name"); fi ;;
	esac
done

mkdir -p bin
((${#plain[@]} == 0)) || build bin/ "${plain[@]}"
((${#failpoints[@]} == 0)) || GOTAGS=$GOTAGS,failpoints build bin/failpoints/ "${failpoints[@]}"
((${#race[@]} == 0)) || GOTAGS=$GOTAGS,failpoints build bin/race/ -race "${race[@]}"
for name in "${others[@]}"; do
	case $name in
	vzdemo | vzsoak | vzmemcheck) build "bin/$name" "./e2e/${name#vz}" ;;
	vzwork) CGO_ENABLED=0 build bin/vzwork ./e2e/workload/vzwork ;; # runs in containers, which need not have a C library
	vzbench) build bin/vzbench ./e2e/bench/migrate ;;
	vzbenchsched) build bin/vzbenchsched ./e2e/bench/scheduler ;;
	vzbench*) build "bin/$name" "./e2e/bench/${name#vzbench}" ;;
	terraform-provider-vzcluster) (cd "$name" && build "../bin/$name" .) ;; # a module of its own, so that no other program depends on the plugin framework
	*) die "there is no program '$name'" ;;
	esac
done
# A method that does not say who may call it ends the build.
[[ " $* " != *' vzmaster '* ]] || go run ./pkg/auth/methods >/dev/null
[[ " $* " != *' vzctl-cluster '* ]] || for name in vzctl vzlist vzmigrate; do ln -sf vzctl-cluster "bin/$name"; done
say bin/ "$*"

#!/bin/bash
# criu.sh [stock]: builds CRIU from Debian's source archive with the patches in third_party/criu, into a prefix of its own, and tries it.
# With "stock", tests also get a build without the patches, in $VZ_CACHE/criu/stock.
#
#   VZ_CRIU_SOURCE   a file or URL of the archive (default: the Debian mirror of this host)
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"
# shellcheck source=criu-source.sh
. "$here/criu-source.sh"

prefix=$VZ_CRIU_PREFIX
stock=$VZ_CACHE/criu/stock
log=$VZ_CACHE/log
also=${1-}

version_of() { "$1" --version 2>/dev/null | sed -n 's/^Version: //p'; }

# criu_check CRIU: `criu check`'s own verdict; what it said stays in criu-check.log.
criu_check() { timeout 60 "$1" check >"$log/criu-check.log" 2>&1; }

# trial CRIU: dumps a process, kills it by that, and restores it. What `criu check` says about a machine without some
# capability can be too strict or too mild; this is the thing itself.
trial() {
	local criu=$1 dir pid rc=1
	dir=$(mktemp -d "${TMPDIR:-/tmp}/vz-criu-trial.XXXXXX")
	# Without what it would inherit from make and from deps.sh: pipes and a lock, which make a dump refuse.
	setsid bash -c 'for f in /proc/$$/fd/*; do n=${f##*/}; ((n < 3)) || eval "exec $n>&-"; done; exec sleep 300' \
		</dev/null >/dev/null 2>&1 &
	pid=$!
	disown "$pid"
	sleep 0.2
	if timeout 60 "$criu" dump -t "$pid" -D "$dir" -o dump.log -v4 >"$dir/out" 2>&1 &&
		timeout 60 "$criu" restore -d -D "$dir" -o restore.log -v4 >>"$dir/out" 2>&1 &&
		[[ $(cat "/proc/$pid/comm" 2>/dev/null) == sleep ]]; then
		rc=0
	else
		grep -h Error "$dir"/*.log >"$log/criu-trial.log" 2>/dev/null || cp "$dir/out" "$log/criu-trial.log"
	fi
	kill -KILL "$pid" 2>/dev/null || true
	rm -rf "$dir"
	return $rc
}

# report CRIU: version, check and trial in one line; fails when the trial does.
report() {
	local criu=$1 verdict
	if criu_check "$criu"; then
		verdict='criu check: looks good'
	else
		verdict="criu check: $(grep -m1 -E 'Error' "$log/criu-check.log" | sed 's/^.*): //' || echo failed)"
	fi
	trial "$criu" || die "$criu $(version_of "$criu") cannot dump and restore a process here: $(tail -n 3 "$log/criu-trial.log")"
	say criu "$criu $(version_of "$criu"); $verdict; dump and restore of a process: ok"
	mkdir -p "$VZ_CACHE/criu"
	printf '%s %s %s\n' "$criu" "$(version_of "$criu")" "$(uname -r)" >"$VZ_CACHE/criu/checked"
}

# current DIR STAMP
current() { [[ $(cat "$1/stamp" 2>/dev/null) == "$2" ]]; }

stock_is_due() { [[ $also == stock ]] && ! current "$stock" "$stock_stamp"; }

# put DIR PROGRAM STAMP: replaces DIR by one with the CRIU that was just built. One that runs keeps its file.
put() {
	rm -rf "$1.new" "$1.old"
	install -D -s "$work/criu/criu" "$1.new/$2"
	printf '%s\n' "$3" >"$1.new/stamp"
	[[ ! -e $1 ]] || mv "$1" "$1.old"
	mv "$1.new" "$1"
	rm -rf "$1.old"
}

# build: both builds use one tree, so the second compiles only what the patches change.
build() {
	local archive
	archive=$(criu_source)
	work=$(mktemp -d "${TMPDIR:-/tmp}/vz-criu.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	tar -xf "$archive" -C "$work" --strip-components=1
	if stock_is_due; then
		quiet "$log/criu-build.log" criu_make "$work"
		put "$stock" criu "$stock_stamp"
	fi
	if ! current "$prefix" "$stamp"; then
		criu_patch "$work"
		touch "$work/criu/kerndat.c" # its time of compilation keeps the builds from reading each other's /run/criu.kdat
		quiet "$log/criu-build.log" criu_make "$work"
		put "$prefix" bin/criu "$stamp"
	fi
}

umask 022
mkdir -p "$log"
stock_stamp=$(recipe_hash "$here/criu-source.sh" "$criu_patches/../pkg-config.sh")
stamp=$stock_stamp-$(recipe_hash "$criu_patches"/*)
[[ -x $prefix/bin/criu ]] || rm -f "$prefix/stamp"
if stock_is_due || ! current "$prefix" "$stamp"; then
	rm -f "$VZ_CACHE/criu/checked"
	build
elif [[ $(cat "$VZ_CACHE/criu/checked" 2>/dev/null) == "$prefix/bin/criu $criu_version $(uname -r)" ]]; then
	say criu "$prefix/bin/criu $criu_version: already there, found good before on this kernel"
	exit
fi
report "$prefix/bin/criu"
[[ $prefix != /opt/vz/criu ]] || rm -rf /opt/vz/lib/criu # the library that earlier releases loaded into CRIU

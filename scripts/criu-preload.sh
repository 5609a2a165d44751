#!/bin/bash
# Builds the libraries that the agent loads into CRIU (pkg/node/criu/preload.go):
#
#   vz2.so       lets CRIU skip what the target of a migration has
#   stand-ins/   for libraries that CRIU is linked to and that no migration calls; with their own dependencies these are most of what each of its processes
#                has mapped. Every call fails. They fit the CRIU that they were made for, and only that one.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

out=/opt/vz/lib/criu # the agent looks there
criu=$VZ_CRIU_PREFIX/bin/criu
[[ -x $criu ]] || criu=$(command -v criu)
sources=("$here"/../pkg/node/criu/preload/*.c)
# The library relies on CRIU's internals. Add a version only after `make test` and `make test-vm` have passed with it.
tested=(4.2.1)
version=$("$criu" --version | sed -n 's/^Version: //p')
sha256=$(sha256sum <"$criu" | cut -d' ' -f1)
made_for=$(stat -Lc '%s %Y' "$criu")
stamp="$(recipe_hash "$here"/../pkg/node/criu/preload/*.[ch] "${BASH_SOURCE[0]}") $sha256 $made_for"
if [[ $(cat "$out/stamp" 2>/dev/null) == "$stamp" ]]; then
	say criu-preload "$out: already there"
	exit
fi

# It also needs CRIU to call ptrace and alarm through the dynamic linker.
if [[ " ${tested[*]} " != *" $version "* || $(readelf --dyn-syms -W "$criu" | grep -cE ' UND (ptrace|alarm)@') != 2 ]]; then
	warn criu-preload "not built: untested with this build of CRIU $version (tested: ${tested[*]}). Migration works, with longer downtime"
	rm -rf "$out"
	exit
fi

# identify DIR: records which CRIU the libraries in DIR are for. Older agents read made-for.
identify() {
	printf '%s\n' "$sha256" >"$1/criu.sha256"
	printf '%s\n' "$made_for" >"$1/made-for"
}

# stand_in SONAME VERSIONS: a library with the symbols that CRIU wants of one. VERSIONS: how those of the library begin.
stand_in() {
	local symbols
	symbols=$(readelf --dyn-syms -W "$criu" | awk -v versions="$2" '{ split($8, s, "@+"); if (index(s[2], versions) == 1) print s[1], s[2], $4 }' | sort -u)
	[[ -n $symbols ]] || return 0
	awk '{ print $3 == "OBJECT" ? "void *" $1 ";" : "long " $1 "(void) { return -1; }" }' <<<"$symbols" >"$new/$1.c"
	awk '{ of[$2] = of[$2] "\t" $1 ";\n" } END { for (v in of) printf "%s {\n%s};\n", v, of[v] }' <<<"$symbols" >"$new/$1.map"
	gcc -O2 -fno-builtin -shared -fPIC -nostdlib -Wl,-soname,"$1" -Wl,--version-script,"$new/$1.map" -o "$new/stand-ins/$1" "$new/$1.c"
	rm "$new/$1.c" "$new/$1.map"
}

new=$out.new
rm -rf "$new"
mkdir -p "$new/stand-ins"
gcc -O2 -Wall -Wextra -Werror -shared -fPIC -o "$new/vz2.so" "${sources[@]}"
identify "$new"
stand_in libgnutls.so.30 GNUTLS_
stand_in libnftables.so.1 LIBNFTABLES_
if LD_BIND_NOW=1 LD_PRELOAD=$(printf '%s:' "$new"/vz2.so "$new"/stand-ins/*.so.*) "$criu" --version >"$VZ_CACHE/log/criu-preload.log" 2>&1; then
	identify "$new/stand-ins"
else
	warn criu-preload "$criu does not run with stand-ins, which costs some 10 ms of each freeze: $(head -n 1 "$VZ_CACHE/log/criu-preload.log")"
fi
printf '%s\n' "$stamp" >"$new/stamp"
rm -rf "$out" # a CRIU that runs keeps its files
mv "$new" "$out"
say criu-preload "built $out"

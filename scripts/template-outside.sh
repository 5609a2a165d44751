#!/bin/bash
# Makes debian-13-outside.tar for e2e/outside: a Debian with CPython's tests, stress-ng, and PostgreSQL with its regression tests in /opt/regress.
# Those are only in the source package.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"
# shellcheck source=template.sh
. "$here/template.sh"

build() {
	local root=$1 uri log=$VZ_CACHE/log/template-debian-13-outside.log
	apt_lists
	uri=$(debian_mirror) || die 'no Debian archive among this host'\''s apt sources'
	mkdir "$work/source"
	# shellcheck disable=SC2016 # mmdebstrap sets the variable
	TMPDIR=$work quiet "$log" \
		mmdebstrap --mode=root --variant=minbase --format=directory --aptopt='APT::Sandbox::User "root"' \
		--include=busybox,iproute2,procps,netbase,tzdata,tzdata-legacy,python3,libpython3.13-testsuite,stress-ng,postgresql-17 \
		--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
		--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
		--customize-hook="cd '$work/source'"' && export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG && apt-get source --download-only postgresql-17 && apt-get download postgresql-server-dev-17' \
		trixie "$root" "deb $uri trixie main" "deb-src $uri trixie main"
	rm -f "$root/etc/apt/sources.list"
	: >"$root/etc/resolv.conf"                                                              # it was this host's
	rm -rf "$root"/usr/lib/*/lib{LLVM,z3}* "$root"/usr/lib/postgresql/*/lib/{bitcode,llvmjit*} # only for jit
	rm -rf "$root"/var/lib/postgresql/17 "$root"/etc/postgresql/17                          # pg_regress makes its own database

	tar --extract --file "$work"/source/*.orig.tar.bz2 --directory="$root/opt" --strip-components=3 --no-same-owner --wildcards '*/src/test/regress'
	dpkg-deb --extract "$work"/source/*.deb "$work/headers"
	gcc -O -shared -fPIC -D_GNU_SOURCE -I "$work/headers/usr/include/postgresql/17/server" -o "$root/opt/regress/regress.so" "$root/opt/regress/regress.c"
	cp "$root"/usr/lib/postgresql/17/lib/{autoinc,refint}.so "$root/opt/regress"

	# busybox's init only reaps orphans.
	ln -s /bin/busybox "$root/sbin/init"
	echo '::ctrlaltdel:/bin/busybox poweroff' >"$root/etc/inittab"
	chroot "$root" useradd --create-home user
}

template debian-13-outside "${BASH_SOURCE[0]}" "$here/template.sh"

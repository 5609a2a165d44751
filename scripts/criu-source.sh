# How CRIU is made from its source; sourced, not run.
# shellcheck shell=bash

criu_version=4.2.1
criu_archive=criu_$criu_version.orig.tar.xz
criu_sha256=29ec0ee09e296479fe7048c80980e8ef1d0684d0b0204c2b101dfea19f6725b9
criu_patches=$(cd "$(dirname "${BASH_SOURCE[0]}")/../third_party/criu/patches" && pwd)

# criu_source: prints the path of Debian's source archive, which it gets once. VZ_CRIU_SOURCE is a file or URL to take it from.
criu_source() {
	local file=$VZ_CACHE/criu/$criu_archive from=${VZ_CRIU_SOURCE:-} sum
	local advice="set VZ_CRIU_SOURCE to a file or URL of $criu_archive; the package vzcluster-criu has it in /usr/src"
	if [[ ! -e $file || $(sha256sum <"$file") != "$criu_sha256 "* ]]; then
		mkdir -p "$VZ_CACHE/criu" "$VZ_CACHE/log"
		if [[ -z $from ]]; then
			apt_lists
			from=$(debian_mirror)/pool/main/c/criu/$criu_archive || die "no Debian archive among this host's apt sources: $advice"
		fi
		rm -f "$file.new"
		if [[ $from == *://* ]]; then
			/usr/lib/apt/apt-helper -o APT::Sandbox::User=root download-file "$from" "$file.new" >/dev/null
		else
			cp -- "$from" "$file.new"
		fi || die "cannot get CRIU's source from $from: $advice"
		sum=$(sha256sum <"$file.new")
		if [[ $sum != "$criu_sha256 "* ]]; then
			rm "$file.new"
			die "$from has the SHA-256 ${sum%% *}, not $criu_sha256: $advice"
		fi
		cp --remove-destination "$file.new" "$file" # apt makes a link for a file: URL
		rm "$file.new"
	fi
	printf '%s\n' "$file"
}

# criu_patch TREE: applies the series.
criu_patch() {
	local name
	while read -r name; do
		patch -s -d "$1" -p1 --fuzz=0 <"$criu_patches/$name" || die "the patch $name does not apply"
	done <"$criu_patches/series"
}

# criu_make TREE: builds TREE/criu/criu. It gets none of the optional libraries, whichever are installed: each restored process would begin with them mapped.
criu_make() {
	env -u MAKEFLAGS -u MAKELEVEL make -C "$1" -j"$(nproc)" criu PKG_CONFIG="$criu_patches/../pkg-config.sh" FEATURE_TEST_LIBBSD_DEV=none USERCFLAGS=-g0
}

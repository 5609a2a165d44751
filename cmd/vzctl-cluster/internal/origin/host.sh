#!/bin/bash
# Runs on the host that a container is imported from, and carries out the commands that session.go sends. A reply is a list of records that
# end in NUL; its last record is the token. A failure ends the script. If it ends between halt and retire, it starts the container again.
export LC_ALL=C PATH=$PATH:/usr/sbin:/sbin:/snap/bin
token='' name='' platform='' work='' job='' halted='' userns='' trees=()

fail() { echo "$*" >&2; exit 1; }
end() { printf '%s\0' "$token"; }
# record prints the output of a command as one.
record() { "$@" </dev/null || fail "$1 failed"; printf '\0'; }

# on does one thing in the way of the container's platform.
on() {
	case $platform:$1 in
	pct:pid | lxc-info:pid) lxc-info -n "$name" -p -H ;;
	pct:config) cat "/etc/pve/lxc/$name.conf" ;;
	pct:shutdown) pct shutdown "$name" --timeout "$2" ;;
	pct:kill) pct stop "$name" ;;
	pct:start) pct start "$name" ;;
	pct:autostart) pct set "$name" --onboot "$2" ;;
	lxc-info:config) cat "$(lxc-config lxc.lxcpath)/$name/config" ;;
	lxc-info:shutdown) lxc-stop -n "$name" --nokill -t "$2" ;;
	lxc-info:kill) lxc-stop -n "$name" -k ;;
	lxc-info:start) lxc-start -d -n "$name" ;;
	lxc-info:autostart) sed -i -E --follow-symlinks "s/^(\s*lxc\.start\.auto\s*=).*/\1 $2/" "$(lxc-config lxc.lxcpath)/$name/config" ;;
	*:pid) "$platform" info "$name" | sed -n 's/^P[Ii][Dd]: //p' ;;
	*:config) "$platform" config show --expanded "$name" ;;
	*:shutdown) "$platform" stop "$name" --timeout "$2" ;;
	*:kill) "$platform" stop "$name" --force ;;
	*:start) "$platform" start "$name" ;;
	*:autostart) "$platform" config set "$name" "boot.autostart=$(if (($2)); then echo true; else echo false; fi)" ;;
	esac </dev/null
}

runs() { pid=$(on pid 2>/dev/null) && [[ $pid == [1-9]* ]]; }

# prove makes sure that pid is the container's init on this host. Incus and LXD answer for any member of their cluster, and for a remote.
prove() {
	local parent title member
	if [[ $platform == incus || $platform == lxc ]]; then
		member=$("$platform" info "$name" </dev/null | sed -n 's/^Location: //p')
		parent=$(sed -n 's/^PPid:\s*//p' "/proc/$pid/status" 2>/dev/null)
		title=$(tr -d '\0' 2>/dev/null <"/proc/$parent/cmdline")
		if [[ $title != '[lxc monitor] '*[\ _]"$name" ]]; then
			[[ ${member:-none} == none ]] || fail "container $name runs on the member $member of its cluster; give ssh://root@$member/$name"
			fail "process $pid of this host is not the init of container $name; log in to the host that runs it"
		fi
	fi
	grep -qE '^NSpid:\s+[0-9]+(\s+[0-9]+)*\s+1$' "/proc/$pid/status" || fail "process $pid is not the init of a container; log in to the host that runs $name"
}

# locate finds the platform that runs the container.
locate() {
	local stopped='' found='' init=''
	for platform in pct incus lxc lxc-info; do
		command -v "$platform" >/dev/null || continue
		# Without LXD, Ubuntu's lxc would install it.
		[[ $platform != lxc || -S /var/snap/lxd/common/lxd/unix.socket || -S /var/lib/lxd/unix.socket ]] || continue
		on config >/dev/null 2>&1 || continue
		if ! runs; then
			stopped=1
		elif [[ -z $found ]]; then
			found=$platform init=$pid
		elif [[ $pid != "$init" ]]; then
			fail "both $found and $platform run a container $name; stop the other one, or import an archive"
		fi
	done
	platform=$found pid=$init
	[[ -z $found ]] || { prove && return; }
	[[ -z $stopped ]] || fail "container $name is not running; start it, or import an archive of it"
	fail "neither Proxmox, Incus, LXD nor LXC has a container $name"
}

# network prints the addresses, routes and rules of the container.
network() {
	record nsenter -t "$pid" -n ip -j address
	record nsenter -t "$pid" -n ip -j -4 route show table all
	record nsenter -t "$pid" -n ip -j -6 route show table all
	record nsenter -t "$pid" -n sh -c 'ip -4 rule && { ip -6 rule 2>/dev/null || :; }' # a kernel may lack those of IPv6
}

describe() {
	locate
	local tool
	for tool in 'find -version' 'tar --version' 'env --version'; do
		$tool 2>/dev/null | grep -q GNU || fail "it lacks GNU ${tool% *}; install that, or import an archive"
	done
	record printf %s "$platform"
	record on config
	record cat "/proc/$pid/uid_map"
	record cat "/proc/$pid/gid_map"
	record nsenter -t "$pid" -u uname -n
	network
	[[ /proc/$pid/ns/user -ef /proc/self/ns/user ]] || exec {userns}<"/proc/$pid/ns/user"
	end
}

# firewall prints the container's file of Proxmox's firewall, and the cluster's. One that is missing is empty.
firewall() {
	local file
	for file in "/etc/pve/firewall/$name.fw" /etc/pve/firewall/cluster.fw; do
		[[ -e $file ]] || file=/dev/null
		record cat "$file"
	done
	end
}

mounts() {
	runs || fail "container $name has stopped"
	prove
	record cat "/proc/$pid/mountinfo"
	end
}

# hold opens a mount of the container, and prints its ID. It stays readable after the container has stopped, on any storage.
hold() {
	local fd
	exec {fd}<"/proc/$pid/root$1" || fail "cannot open $1"
	trees+=("$fd")
	record sed -n 's/^mnt_id:\s*//p' "/proc/$$/fdinfo/$fd"
	end
}

release() {
	local fd
	for fd in "${trees[@]}" $userns; do
		exec {fd}<&-
	done
	trees=() userns=''
}

# inside TREE FINAL COMMAND... runs a command in a held tree as the container's root, so that it sees the container's IDs and has no other
# rights. While the container runs, files may change or vanish under it.
inside() {
	local tree=${trees[$1]} final=$2 status
	shift 2
	env -C "/proc/self/fd/$tree" ${userns:+nsenter --user="/proc/self/fd/$userns" --} "$@" 2>"$work/errors"
	status=$?
	if ((final ? status != 0 : status > 1)) || grep -qE 'Permission denied|name too long|Input/output error' "$work/errors"; then
		fail "its files cannot be read: $(grep -m 3 -vE 'No such file|changed as we|shrank|removed before' "$work/errors" | sed -E 's/^(.{100}).{4,}(.{120})$/\1...\2/')"
	fi
}

# list TREE FINAL TEST... prints the time, and then each file that the test of find does not exclude. A write through a mapping shows in a
# file's times only if the page was clean before: hence the sync.
list() {
	record date +%s
	inside "$1" "$2" sync -f .
	inside "$1" "$2" find . -ignore_readdir_race \( -path ./lost+found ! -readable "${@:3}" \) -prune -o -printf '%y %D:%i %n %s:%b %C@ %T@ %P\0'
}

# names takes so many bytes of names for the next pack.
names() { timeout 60 head -c "$1" >>"$work/names" || fail 'the connection was lost'; }

pack() {
	inside "$1" "$2" tar -c -b 1 -f - --format=posix --pax-option=delete=atime,delete=ctime --numeric-owner --sparse --xattrs --xattrs-include='*' \
		--ignore-failed-read --no-recursion --no-unquote --null -T - <"$work/names"
	rm "$work/names"
}

# background keeps the main loop listening, so that it notices a silent connection.
background() {
	wait
	set -m
	(if ("$@"); then end; else kill $$; fi) </dev/null &
	job=$!
	set +m
}

# await SECONDS COMMAND... waits until the command fails.
await() {
	local deadline=$((SECONDS + $1))
	while "${@:2}"; do
		((SECONDS < deadline)) || return 1
		sleep 0.1
	done
}

# halt SECONDS stops the container, and prints whether it had to be killed.
halt() {
	local deadline=$((SECONDS + $1)) killed='' said
	halted=1
	if said=$(on shutdown "$1" 2>&1) || ((SECONDS >= deadline - 1)); then
		await $((deadline - SECONDS)) runs || { killed=1 && said=$(on kill 2>&1); }
	fi
	await 10 runs || fail "container $name did not stop: $said"
	# When its mount namespace is gone, nothing hides the files under the guest's own mounts.
	await 30 test -e "/proc/$$/fd/${trees[0]}/proc/version" || fail "a process still has the mounts of container $name; end it"
	record printf %s "$killed"
	end
}

# retire AUTOSTART keeps the container stopped.
retire() {
	release
	! runs || fail "container $name was started again meanwhile"
	((!$1)) || on autostart 0 >&2 || fail "container $name would start again when its host boots"
	halted=''
	end
}

# revive AUTOSTART undoes halt and retire.
revive() {
	abort
	((!$1)) || on autostart 1 >&2 || fail "container $name no longer starts when its host boots"
	runs || on start >"$work/errors" 2>&1 || runs || fail "container $name did not start: $(tail -n 3 "$work/errors")"
	halted=''
	end
}

abort() {
	[[ -z $job ]] || kill -- "-$job" 2>/dev/null
	job=''
	wait
	release
}

finish() {
	trap : HUP INT PIPE TERM
	exec </dev/null >/dev/null 2>&1
	abort
	rm -rf "$work"
	[[ -n $halted ]] || return
	runs || on start
	! runs || exit 70 # exitRevived
}

# serve TOKEN NAME SECONDS [PLATFORM] runs commands until none has come for so long.
serve() {
	local command
	token=$1 name=$2 platform=$4
	((EUID == 0)) || fail 'the login is not root; give ssh://root@HOST/CTID'
	work=$(mktemp -d) || exit
	trap finish EXIT
	trap 'exit 1' HUP INT PIPE TERM
	printf '\0'
	end
	while IFS= read -r -d '' -t "$3" command; do
		eval "$command"
	done
}

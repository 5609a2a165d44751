package audit

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
)

// The conditions of the table in allowed.go.

func added(d difference) bool { return d.was == absent }

func removed(d difference) bool { return d.is == absent }

func zombie(d difference) bool { return d.source["stat/state"] == "Z" }

func inBindMount(d difference) bool { return d.target[path.Dir(d.field)+"/bound"] != "" }

func tunDevice(d difference) bool { _, ok := d.source["fdinfo/iff"]; return ok }

func overfull(d difference) bool {
	held, _ := strconv.Atoi(d.source["ioctl/FIONREAD"])
	was, _ := strconv.Atoi(d.was)
	is, _ := strconv.Atoi(d.is)
	return was < held && held <= is && is < 2*held
}

func inMaskedCall(d difference) bool {
	call, _ := strconv.Atoi(d.source["syscall"])
	return slices.Contains([]int{unix.SYS_RT_SIGSUSPEND, unix.SYS_PPOLL, unix.SYS_PSELECT6, unix.SYS_EPOLL_PWAIT, unix.SYS_EPOLL_PWAIT2}, call)
}

func signalSet(signals ...unix.Signal) (set uint64) {
	for _, s := range signals {
		set |= 1 << (s - 1)
	}
	return set
}

func onlyDueSignals(d difference) bool {
	was, _ := strconv.ParseUint(d.was, 16, 64)
	is, _ := strconv.ParseUint(d.is, 16, 64)
	due, _ := strconv.ParseUint(d.source[timerSignals], 16, 64)
	due |= signalSet(unix.SIGSTOP, unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU, unix.SIGALRM, unix.SIGVTALRM, unix.SIGPROF)
	return was&^is == 0 && is&^was&^due == 0
}

// timePassed accepts a timerfd that is nearer to its end, or has expired.
func timePassed(d difference) bool {
	const rounding = 50 * time.Millisecond // of the offsets of clocks
	read := func(fields map[string]string) (left float64, ticks uint64) {
		var seconds, nanoseconds float64
		_, _ = fmt.Sscanf(fields["fdinfo/it_value"], "(%f, %f)", &seconds, &nanoseconds)
		ticks, _ = strconv.ParseUint(fields["fdinfo/ticks"], 10, 64)
		return seconds + nanoseconds/1e9, ticks
	}
	was, ticksBefore := read(d.source)
	is, ticks := read(d.target)
	switch {
	case ticks < ticksBefore:
		return false
	case d.source["fdinfo/it_interval"] != "(0, 0)":
		return was > 0 || ticksBefore > 0
	}
	return was > 0 && is <= was+rounding.Seconds() && (is > 0 || ticks > 0)
}

func sharedAnonymous(d difference) bool { return d.is == "/memfd:"+d.was }

func removedSegment(d difference) bool {
	return strings.HasPrefix(d.was, "/SYSV") && d.is == "/SYSV00000000 (deleted)"
}

func inProc(d difference) bool { return strings.HasPrefix(d.source["fd"], "/proc/") }

func relinked(d difference) bool {
	return strings.HasSuffix(d.was, " (deleted)") && !strings.HasSuffix(d.is, " (deleted)")
}

func readDirectory(d difference) bool {
	mode, _ := strconv.ParseUint(d.source["fd/mode"], 8, 32)
	return mode&unix.S_IFMT == unix.S_IFDIR && d.was != "0" && d.is != "0"
}

var temporary = regexp.MustCompile(`/#\d+ \(deleted\)$`)

func temporaryName(d difference) bool {
	return temporary.MatchString(d.was) && temporary.MatchString(d.is)
}

func namedSince(d difference) bool {
	return temporary.MatchString(d.source["fd"]) && d.source["fd/links"] != "0"
}

var suffixed = regexp.MustCompile(`(\.cr_link|\.cr\.[0-9a-f]+\.ghost) \(deleted\)$`)

func nameTaken(d difference) bool { return suffixed.ReplaceAllString(d.is, " (deleted)") == d.was }

// hostsEntry leaves out what lxcfs replaces, which every host has.
func hostsEntry(d difference) bool {
	_, point, _ := strings.Cut(d.subject, " mount ")
	point, _, _ = strings.Cut(point, " ")
	return strings.HasPrefix(d.source["mountinfo/root"]+d.target["mountinfo/root"], cover) && !slices.Contains(lxcfs.Files, path.Base(point))
}

func credentials(d difference) bool {
	return strings.Contains(d.subject, "/run/credentials/") || strings.Contains(d.subject, "/credentials on /run/user/")
}

func tcpState(d difference) int {
	state, _ := strconv.Atoi(d.source["getsockopt/TCP_INFO/state"])
	return state
}

func listener(d difference) bool { return tcpState(d) == unix.BPF_TCP_LISTEN }

func connection(d difference) bool { return tcpState(d) != 0 && !listener(d) }

func failedConnection(d difference) bool { return tcpState(d) == unix.BPF_TCP_CLOSE }

// boundToOne looks at getsockname, which is the port, the flow label and the address.
func boundToOne(d difference) bool {
	name := d.source["getsockname"]
	return added(d) && len(name) >= 44 && strings.Trim(name[12:44], "0") != "" && !strings.HasPrefix(name[12:], "00000000000000000000ffff")
}

func roundedDown(d difference) bool {
	was, err := strconv.Atoi(d.was)
	return err == nil && d.is == strconv.Itoa(was&^1)
}

func unixWithData(d difference) bool {
	return d.source["getsockopt/SO_DOMAIN"] == strconv.Itoa(unix.AF_UNIX) && d.was != "0" && d.is != "0"
}

func joinsDatagrams(d difference) bool {
	return d.source["getsockopt/SOL_UDP "+strconv.Itoa(unix.UDP_GRO)] != "" && d.is != "0"
}

// routingNews relies on NETLINK_ROUTE being protocol 0, which is recorded as none.
func routingNews(d difference) bool {
	protocol := d.source["getsockopt/SOL_SOCKET "+strconv.Itoa(unix.SO_PROTOCOL)]
	return d.source["getsockopt/SO_DOMAIN"] == strconv.Itoa(unix.AF_NETLINK) && protocol == "" && d.was == "0" && d.is == strconv.Itoa(unix.POLLIN)
}

func peerGone(d difference) bool {
	return d.was == outside || zombie(difference{source: d.subjects["thread "+d.was]})
}

var autobound = regexp.MustCompile("^\x00[0-9a-f]{5}$")

func automaticName(d difference) bool { return autobound.MatchString(d.is) }

// namesItsThread looks at the ids of CPU clocks: ~id << 3, a bit for threads, and the kind. Id 0 is the timer's creator.
func namesItsThread(d difference) bool {
	was, _ := strconv.Atoi(d.was)
	is, _ := strconv.Atoi(d.is)
	return was>>2 == -1 && is < 0 && was&7 == is&7
}

// ownConnection tells whether both ends have the same address. Their names begin with the port.
func ownConnection(d difference) bool {
	own, peer := d.source["getsockname"], d.source["getpeername"]
	return connection(d) && len(own) > 4 && len(peer) > 4 && own[4:] == peer[4:]
}

func unixStreamSending(d difference) bool {
	return d.source["getsockopt/SO_DOMAIN"] == strconv.Itoa(unix.AF_UNIX) && d.was != "0" && d.is != "0"
}

// firedAndIdle accepts a one-shot entry that had fired, and could not be made to fire again. The field ends with the subject of its file.
func firedAndIdle(d difference) bool {
	var was, is uint32
	var before, after string
	_, _ = fmt.Sscanf(d.was, "events:%x %s", &was, &before)
	_, _ = fmt.Sscanf(d.is, "events:%x %s", &is, &after)
	_, file, _ := strings.Cut(d.field, " ")
	ready := d.subjects[file]["poll"]
	return was&unix.EPOLLONESHOT != 0 && uint16(was) == 0 && is == was|unix.EPOLLERR|unix.EPOLLHUP && before == after && !strings.Contains(d.was, ",") &&
		(ready == "" || ready == "0")
}

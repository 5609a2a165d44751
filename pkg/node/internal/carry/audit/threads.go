package audit

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

type thread struct {
	host, leader int // its id and its process's, on this host
	name         string
	zombie       bool
}

func (t thread) path(name string) string { return "/proc/" + strconv.Itoa(t.host) + "/" + name }

// findThreads walks down from init, since zombies are in no cgroup. The result is in the order of the container's ids.
func (r *reader) findThreads() (all []thread, err error) {
	r.ids = map[int]int{}
	for queue := []int{r.guest.Init}; len(queue) > 0; queue = queue[1:] {
		pid := queue[0]
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			tid, _ := strconv.Atoi(e.Name())
			status, err := proc.Read(tid, "status")
			if err != nil {
				return nil, err
			}
			ids := proc.IDs(status)
			if r.depth == 0 {
				r.depth = len(ids)
			}
			r.ids[tid] = ids[r.depth-1]
			all = append(all, thread{tid, pid, fmt.Sprint("thread ", r.ids[tid]), strings.HasPrefix(proc.Field(status, "State"), "Z")})
			children, err := proc.Read(pid, "task/"+e.Name()+"/children")
			if err != nil {
				return nil, err
			}
			for _, child := range strings.Fields(children) {
				n, _ := strconv.Atoi(child)
				queue = append(queue, n)
			}
		}
	}
	slices.SortFunc(all, func(a, b thread) int { return r.ids[a.host] - r.ids[b.host] })
	return all, nil
}

func (r *reader) readThread(t thread) error {
	s := r.subject(t.name)
	if t.zombie { // it has nothing else
		if err := r.readEntry(s, t, "stat"); err != nil {
			return err
		}
		return r.readEntry(s, t, "status")
	}
	for kind, what := range map[int]string{kcmpVM: "memory", kcmpFiles: "descriptors", kcmpFS: "directories", kcmpSighand: "handlers"} {
		first, err := r.firstHolder(kind, holder{tid: t.host, name: t.name})
		if err != nil {
			return err
		}
		s.set("shares/"+what, first)
	}
	// Processes that have never needed an undo list look as if they shared one.
	order, err := kcmp(kcmpSysVSem, holder{tid: t.host}, holder{tid: t.leader})
	s.result("shares/undo-list", order == 0, err)
	askAbout(s, t)
	return r.readDirectory(s, t, "")
}

// askAbout records what only system calls tell.
func askAbout(s subject, t thread) {
	if attr, err := unix.SchedGetAttr(t.host, 0); err != nil {
		s.result("sched_getattr", nil, err)
	} else {
		s.set("sched_getattr/policy", fmt.Sprintf("policy %d flags %d nice %d priority %d", attr.Policy, attr.Flags, attr.Nice, attr.Priority))
		s.set("sched_getattr/runtime", attr.Runtime)
		s.set("sched_getattr/period", []uint64{attr.Deadline, attr.Period})
	}
	const whoProcess = 1
	priority, _, errno := unix.Syscall(unix.SYS_IOPRIO_GET, whoProcess, uintptr(t.host), 0)
	s.result("ioprio_get", priority, failure(errno))
	var head, size uintptr
	_, _, errno = unix.Syscall(unix.SYS_GET_ROBUST_LIST, uintptr(t.host), uintptr(unsafe.Pointer(&head)), uintptr(unsafe.Pointer(&size)))
	s.result("get_robust_list", head, failure(errno))
}

func failure(errno unix.Errno) error {
	if errno == 0 {
		return nil
	}
	return errno
}

// readDirectory reads whatever the kernel has in a directory of a thread; dir is empty or ends in a slash.
func (r *reader) readDirectory(s subject, t thread, dir string) error {
	entries, err := os.ReadDir(t.path(dir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		switch name := dir + e.Name(); {
		case ignored(name), name == "task", name == "fdinfo", name == "ns", name == "mountinfo": // the last four are read by others
		case name == "fd":
			if s["shares/descriptors"] == t.name {
				err = r.readDescriptors(t)
			}
		case name == "smaps", name == "numa_maps":
			if name == "smaps" && s["shares/memory"] == t.name {
				err = r.readMappings(t)
			}
		case e.IsDir():
			err = r.readDirectory(s, t, name+"/")
		case e.Type()&os.ModeSymlink != 0:
			r.readLink(s, name, t.path(name), t.name+" "+name)
		default:
			err = r.readEntry(s, t, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) readEntry(s subject, t thread, name string) error {
	text, err := proc.Read(t.host, name)
	switch {
	case err != nil && (name == "status" || name == "stat"):
		return err
	case err != nil:
		s.result(name, nil, err)
	case name == "status":
		r.readStatus(s, text)
	case name == "stat":
		r.readStat(s, text)
	case name == "cgroup":
		r.readCgroups(s, text)
	case name == "timers":
		r.readTimers(t, text)
	case name == "autogroup":
		group, nice, _ := strings.Cut(strings.TrimSpace(text), " ")
		s.set("autogroup/id", group)
		s.set("autogroup/nice", nice)
	case name == "limits":
		for line := range strings.Lines(text) {
			limit, value, _ := strings.Cut(line, "  ")
			s.set("limits/"+limit, squeeze(value))
		}
	case name == "syscall":
		number, _, _ := strings.Cut(text, " ")
		s.set(name, number)
	case name == "auxv", name == "comm":
		s.set(name, text)
	case name == "ksm_stat":
		s.lines(name, strings.ReplaceAll(strings.ReplaceAll(text, ": ", " "), " ", ": "))
	default:
		s.lines(name, text)
	}
	return nil
}

func (r *reader) readStatus(s subject, text string) {
	s.lines("status", text)
	for _, key := range []string{"status/Tgid", "status/Pid", "status/PPid"} {
		s.set(key, r.id(s[key]))
	}
	for _, key := range []string{"status/NStgid", "status/NSpid", "status/NSpgid", "status/NSsid"} {
		ids := strings.Fields(s[key])
		s.set(key, strings.Join(ids[min(r.depth-1, len(ids)):], " "))
	}
	if s["status/Cpus_allowed_list"] == r.host.CPUs {
		s.set("status/Cpus_allowed_list", "all")
	}
}

// statFields are the names of proc_pid_stat(5), from the third on.
var statFields = strings.Fields(`state ppid pgrp session tty_nr tpgid flags minflt cminflt majflt cmajflt utime stime cutime cstime priority
	nice num_threads itrealvalue starttime vsize rss rsslim startcode endcode startstack kstkesp kstkeip signal blocked sigignore sigcatch wchan
	nswap cnswap exit_signal processor rt_priority policy delayacct_blkio_ticks guest_time cguest_time start_data end_data start_brk arg_start
	arg_end env_start env_end exit_code`)

func (r *reader) readStat(s subject, text string) {
	for i, value := range strings.Fields(text[strings.LastIndexByte(text, ')')+1:]) {
		name := strconv.Itoa(i + 3)
		if i < len(statFields) {
			name = statFields[i]
		}
		switch name {
		case "ppid", "pgrp", "session": // status has them as the container sees them
		case "tpgid":
			s.set("stat/tpgid", r.id(value))
		case "flags":
			flags, _ := strconv.ParseUint(value, 10, 64)
			for ; flags != 0; flags &= flags - 1 {
				s.set(fmt.Sprintf("stat/flags/%#x", flags&-flags), "set")
			}
		default:
			s.set("stat/"+name, value)
		}
	}
}

// readCgroups records where a thread is below the container's own cgroups.
func (r *reader) readCgroups(s subject, text string) {
	var below []string
	for line := range strings.Lines(text) {
		parts := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		if len(parts) < 3 {
			continue
		}
		if _, path, ok := strings.Cut(parts[2]+"/", r.host.Cgroup+"/"); ok && path != "" {
			below = append(below, parts[1]+":"+path)
		}
	}
	slices.Sort(below)
	s.set("cgroup", strings.Join(below, " "))
}

// timerSignals is the field with the set of signals that the timers of a thread's process send.
const timerSignals = "timers/signals"

func (r *reader) readTimers(t thread, text string) {
	var s subject
	var signals uint64
	defer func() { r.subject(t.name).set(timerSignals, strconv.FormatUint(signals, 16)) }()
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if number, _, _ := strings.Cut(value, "/"); key == "signal" {
			n, _ := strconv.Atoi(number)
			signals |= 1 << max(n-1, 0)
		}
		if key == "ID" && t.host == t.leader {
			s = r.subject(t.name + " timer " + value)
		}
		if how, whom, ok := strings.Cut(value, "."); ok && key == "notify" {
			value = how + "." + r.id(whom)
		}
		if s != nil {
			s.set("timers/"+key, value)
		}
	}
}

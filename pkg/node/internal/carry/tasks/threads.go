package tasks

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/apparmor"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
	"github.com/vzcluster/vzcluster/pkg/node/internal/vdso"
)

// statusOf is empty for a thread that has exited.
func statusOf(p *carry.Process, tid int) string {
	if tid == p.Host {
		return p.Status
	}
	status, _ := proc.Read(tid, "status")
	return status
}

// idOf is a thread's id in its container, 0 if it has exited.
func idOf(p *carry.Process, tid int) int {
	type key int
	ids := carry.Remember(p, key(tid), func() []int { return proc.IDs(statusOf(p, tid)) })
	if len(ids) == 0 {
		return 0
	}
	return ids[len(ids)-1]
}

// CRIU reads the supplementary groups of a thread into a page, and their line of its status into another. That has the IDs of the host.
const (
	maxGroups    = 900
	maxGroupText = 4000
)

func checkGroups(status string) error {
	line := strings.TrimSpace(proc.Field(status, "Groups"))
	if n := len(strings.Fields(line)); n > maxGroups || len(line) > maxGroupText {
		return fmt.Errorf("is in %d groups; the limit is %d, with IDs of %d bytes together", n, maxGroups, maxGroupText)
	}
	return nil
}

// faults are the signals that an instruction can raise. CRIU ends each injection with SIGTRAP, in whose place the kernel delivers an earlier one
// of these, blocked or not. The dump then fails, and the thread is left with CRIU's SIGTRAP and dies of it.
var faults = []unix.Signal{unix.SIGTRAP, unix.SIGSEGV, unix.SIGBUS, unix.SIGILL, unix.SIGFPE, unix.SIGSYS}

// pendingFault returns one of those that a thread of the process has yet to take, or 0.
func pendingFault(g *carry.Guest, p *carry.Process) unix.Signal {
	pending := proc.Mask(p.Status, "ShdPnd") & (1 << (unix.SIGTRAP - 1))
	for _, own := range quick.Map(g.Threads(p), func(tid int) uint64 { return proc.Mask(statusOf(p, tid), "SigPnd") }) {
		pending |= own
	}
	for _, sig := range faults {
		if pending&(1<<(sig-1)) != 0 {
			return sig
		}
	}
	return 0
}

// carriedPolicies are the scheduling policies that CRIU restores.
var carriedPolicies = []uint32{unix.SCHED_NORMAL, unix.SCHED_FIFO, unix.SCHED_RR, unix.SCHED_BATCH, unix.SCHED_IDLE}

func checkThread(g *carry.Guest, p *carry.Process, tid int) (found []cluster.Blocker) {
	status := statusOf(p, tid)
	selinux, _ := proc.Read(tid, "attr/current")
	if reason, remedy := judgeLabels(initLabel(g), apparmor.Of(tid), selinux); reason != "" {
		found = append(found, p.Blocker("label", reason, remedy))
	}
	if strings.HasPrefix(proc.Field(status, "State"), "T") {
		line, _ := proc.Read(tid, "syscall") // it has ended
		if vdso.Endangers(tid, line, g.TargetWords() == nil || slices.Contains(g.TargetWords(), vdso.Word())) {
			found = append(found, p.Blocker("thread", "was stopped while it read the clock, in kernel code (the vDSO) that a restore would replace",
				"let it continue with SIGCONT, or "+endIt))
		}
	}
	if tracer, _ := strconv.Atoi(proc.Field(status, "TracerPid")); tid != p.Host && tracer != 0 {
		if by, _ := proc.Read(tracer, "status"); len(proc.IDs(by)) >= len(proc.IDs(status)) { // not the agent
			found = append(found, p.Blocker("process", "has a thread that is being traced", "detach the debugger"))
		}
	}
	if err := checkGroups(status); err != nil {
		found = append(found, p.Blocker("process", err.Error(), endIt))
	}
	if attr, err := unix.SchedGetAttr(tid, 0); err == nil && !slices.Contains(carriedPolicies, attr.Policy) {
		found = append(found, p.Blocker("thread", fmt.Sprintf("has a thread with scheduling policy %d, which cannot be restored", attr.Policy), endIt))
	}
	if hasCoreCookie(tid) {
		found = append(found, p.Blocker("thread", "has a thread that uses core scheduling", endIt))
	}
	if !g.CRIUHas("thread-settings") {
		if what := innerSetting(p, tid, status); what != "" {
			found = append(found, p.Blocker("thread", "has "+what+", which a stock CRIU drops", carry.NeedsCRIU))
		}
	}
	return found
}

func initLabel(g *carry.Guest) apparmor.Label {
	type key struct{}
	label, _ := carry.Snapshot(g, key{}, func() (apparmor.Label, error) { return apparmor.Of(g.Init), nil })
	return label
}

// judgeLabels refuses a thread that CRIU would record a label of. CRIU looks from the AppArmor namespace of init. current is the thread's attr/current.
func judgeLabels(init, own apparmor.Label, current string) (reason, remedy string) {
	const labelled = "has the security label %q, which no target restores"
	switch {
	case own == "": // it has exited
	case init != apparmor.Apart && own != apparmor.Unconfined:
		return fmt.Sprintf(labelled, own), "restart the container, so that the host's AppArmor profiles no longer attach to it (see 'vznode check'), or " + carry.RestartRemedy
	case init == apparmor.Apart && own != apparmor.Apart:
		return fmt.Sprintf("is outside of the container's AppArmor namespace, or confined: its label is %q", own), endIt
	case own == apparmor.Unconfined && strings.Count(current, ":") >= 2: // SELinux without a policy says "kernel"
		return fmt.Sprintf(labelled, strings.TrimRight(current, "\x00\n")), "turn SELinux off on the host, or " + carry.RestartRemedy
	}
	return "", ""
}

func hasCoreCookie(tid int) bool {
	cookie := new(uint64)
	_, _, errno := unix.Syscall6(unix.SYS_PRCTL, unix.PR_SCHED_CORE, unix.PR_SCHED_CORE_GET, uintptr(tid), unix.PR_SCHED_CORE_SCOPE_THREAD, uintptr(unsafe.Pointer(cookie)), 0)
	return errno == 0 && *cookie != 0
}

// innerSetting names a setting that only the thread itself can make.
func innerSetting(p *carry.Process, tid int, status string) string {
	if personality, _ := proc.Read(tid, "personality"); strings.Trim(personality, "0\n") != "" {
		return "a personality"
	}
	own, _ := proc.Read(os.Getpid(), "status")
	for _, name := range []string{"Speculation_Store_Bypass", "SpeculationIndirectBranch"} {
		// A host can force these on whatever has a seccomp filter.
		if v := proc.Field(status, name); v != "" && v != proc.Field(own, name) && !strings.Contains(v, "force") {
			return "a speculation control"
		}
	}
	if policy := firstPolicy(p, tid); policy != "" && policy != "default" {
		return "a memory policy"
	}
	return ""
}

// firstPolicy is the NUMA policy of a thread's first mapping, which is the thread's own unless the mapping has one.
func firstPolicy(p *carry.Process, tid int) string {
	f, err := os.Open(p.Proc(fmt.Sprintf("task/%d/numa_maps", tid)))
	if err != nil {
		return ""
	}
	defer f.Close()
	var address, policy string
	var buf [32]byte // the kernel walks only the mappings that are read
	n, _ := f.Read(buf[:])
	_, _ = fmt.Sscan(string(buf[:n]), &address, &policy)
	return policy
}

// checkExitSignal finds a child that tells its parent of its end by another signal than SIGCHLD.
func checkExitSignal(p *carry.Process) []cluster.Blocker {
	if st, ok := statOf(p); ok && p.PID != 1 && st.exitSignal != int(unix.SIGCHLD) {
		return []cluster.Blocker{passing(p.Blocker("process", "was cloned with another exit signal than SIGCHLD", endIt))}
	}
	return nil
}

// stat is from /proc/PID/stat. Its ids are those of this host.
type stat struct {
	zombie                             bool
	parent, group, session, exitSignal int
	exitCode                           int
}

func statOf(p *carry.Process) (stat, bool) {
	type key struct{}
	type result struct {
		stat
		ok bool
	}
	r := carry.Remember(p, key{}, func() (r result) { r.stat, r.ok = readStat(p.Host); return r })
	return r.stat, r.ok
}

func readStat(pid int) (stat, bool) {
	text, _ := proc.Read(pid, "task/"+strconv.Itoa(pid)+"/stat") // the process's own adds up all threads
	return parseStat(text)
}

func parseStat(text string) (stat, bool) {
	f := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(f) < 50 || f[2] == "-1" { // it is being reaped
		return stat{}, false
	}
	number := func(i int) int { n, _ := strconv.Atoi(f[i]); return n }
	return stat{f[0] == "Z", number(1), number(2), number(3), number(35), number(49)}, true
}

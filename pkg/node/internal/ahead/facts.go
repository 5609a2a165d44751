package ahead

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// facts are what CRIU's parasite would tell of a thread, as in criu/include/vz/outside.h.
type facts struct {
	tid, tidAddress, deathSignal, personality, securebits uint64
	stack, stackSize, stackFlags                          uint64
	name                                                  [2]uint64
	capabilities                                          [5]uint64
	noNewPrivileges                                       uint64
	uids, gids                                            [4]uint32
	groupCount                                            uint64
	groups                                                [256]uint32

	// Only the first thread has these.
	session, group, umask, brk, dumpable, noHuge, subreaper, barriers uint64
	actions                                                           kernel.Actions
}

// outside reads facts from /proc and from the kernel's memory.
type outside struct {
	*kernel.SettingsReader
	*flags
	users string // our namespace
}

func newOutside() (o outside, err error) {
	if o.SettingsReader, err = kernel.LoadSettingsReader(); err != nil {
		return o, err
	}
	if o.flags, err = learnFlags(); err != nil {
		return o, fmt.Errorf("this kernel's flags: %w", err)
	}
	o.users, err = os.Readlink("/proc/self/ns/user")
	return o, err
}

// tell gives CRIU the facts of the process that it holds. It returns false if they cannot describe that, or cannot be read.
func (o outside) tell(c *CRIU, tids []int, threads []thread) bool {
	uids, gids := o.idMaps(tids[0])
	for i, tid := range tids {
		var f facts
		s, ok := o.Settings(threads[i].Thread)
		status, err := proc.Read(tid, "status")
		ok = ok && err == nil && o.usual(&s) && f.ofThread(&s, status) && f.credentials(status, uids, gids)
		if !ok || i == 0 && !o.ofProcess(&f, tid, threads[i].Thread, &s, status) || !c.tell(tid, &f) {
			return false
		}
	}
	return true
}

func (f *facts) ofThread(s *kernel.Settings, status string) (ok bool) {
	const disabled, disarms = 2, 1 << 31 // SS_DISABLE, SS_AUTODISARM
	f.name, f.tidAddress, f.deathSignal, f.personality, f.securebits = s.Name, s.TIDAddress, s.DeathSignal, s.Personality, s.Securebits
	if f.stack, f.stackSize, f.stackFlags = s.Stack, s.StackSize, s.StackFlags&disarms; s.StackSize == 0 {
		f.stackFlags |= disabled
	}
	return last(status, "NSpid", 10, &f.tid)
}

func (f *facts) credentials(status string, uids, gids idMap) bool {
	for i, name := range []string{"CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb"} {
		if !last(status, name, 16, &f.capabilities[i]) {
			return false
		}
	}
	groups := gids.inside(proc.Field(status, "Groups"), f.groups[:])
	f.groupCount = uint64(groups)
	return groups >= 0 && last(status, "NoNewPrivs", 10, &f.noNewPrivileges) &&
		uids.inside(proc.Field(status, "Uid"), f.uids[:]) == len(f.uids) && gids.inside(proc.Field(status, "Gid"), f.gids[:]) == len(f.gids)
}

func (o outside) ofProcess(f *facts, pid int, t kernel.Thread, s *kernel.Settings, status string) (ok bool) {
	const shown = 0xdc000807 // UAPI_SA_FLAGS; the kernel has more, for 32-bit handlers and for fatal signals
	f.brk, f.dumpable, f.subreaper, f.noHuge = s.Break, s.Dumpable, s.Subreaper, min(s.MemoryFlags&o.noHuge, 1)
	for command, mask := range o.barriers {
		if s.Barriers&mask != 0 {
			f.barriers |= command
		}
	}
	f.actions, ok = o.Actions(t)
	for _, a := range &f.actions {
		ok = ok && a[1]&^shown == 0
	}
	return ok && last(status, "NSsid", 10, &f.session) && last(status, "NSpgid", 10, &f.group) && last(status, "Umask", 8, &f.umask) && o.WithoutPolicies(pid)
}

// last reads the last number in a line of status. Of IDs, that is the one in the innermost namespace.
func last(status, name string, base int, into *uint64) bool {
	line := proc.Field(status, name)
	n, err := strconv.ParseUint(line[strings.LastIndexByte(line, '\t')+1:], base, 64)
	*into = n
	return err == nil
}

// idMap has for each range of a user namespace its first ID, ours for that, and its length.
type idMap []uint32

// idMaps are empty if they cannot be read.
func (o outside) idMaps(pid int) (uids, gids idMap) {
	if link, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/user", pid)); link == o.users {
		return idMap{0, 0, ^uint32(0)}, idMap{0, 0, ^uint32(0)}
	}
	read := func(name string) idMap {
		text, _ := proc.Read(pid, name)
		return numbers(text)
	}
	return read("uid_map"), read("gid_map")
}

// numbers takes those that the kernel has printed.
func numbers(text string) (all []uint32) {
	for word := range strings.FieldsSeq(text) {
		n, _ := strconv.ParseUint(word, 10, 32)
		all = append(all, uint32(n))
	}
	return all
}

// inside translates a list of our IDs, and returns its length; -1 if it is too long, or one has no number there.
func (m idMap) inside(list string, into []uint32) int {
	ids := numbers(list)
	if len(ids) > len(into) {
		return -1
	}
	for i, id := range ids {
		r := m
		for len(r) >= 3 && id-r[1] >= r[2] {
			r = r[3:]
		}
		if len(r) < 3 {
			return -1
		}
		into[i] = r[0] + id - r[1]
	}
	return len(ids)
}

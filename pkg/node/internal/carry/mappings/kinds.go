package mappings

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Kinds is the unit that refuses every kind of mapping which is not known to be carried. Under the freeze our CRIU checks the flags again.
type Kinds struct{}

// Name implements [carry.Unit].
func (*Kinds) Name() string { return "mapping-kinds" }

// carriedFlags are the VmFlags that any CRIU restores, or that follow from the kind of mapping. Only the agent can register memory with a
// userfaultfd (um, uw, ui).
var carriedFlags = strings.Fields("rd wr ex sh mr mw me ms gd dw lo sr rr dc de ac nr ar wf dd sd mm hg nh mg bt um uw ui dp gu")

// patchedFlags are those that only our CRIU restores.
var patchedFlags = map[string]string{"sl": "sealed memory", "lf": "memory that is locked on fault"}

// refusedFlags explains some of the rest.
var refusedFlags = map[string]string{
	"io": "device memory", "pf": "device memory", "ss": "a shadow stack", "sf": "memory with MAP_SYNC",
	"ht": "huge pages of the host's pool (MAP_HUGETLB)", // CRIU needs free ones on both hosts
}

// kernelMappings are made anew on the target.
var kernelMappings = []string{"[vdso]", "[vvar]", "[vvar_vclock]", "[vsyscall]"}

// Detect implements [carry.Detector].
func (*Kinds) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := g.Processes()
	if err == nil {
		found, err = sameNumbers(g, all)
	}
	for p := range carry.While(g, all) {
		smaps, _ := proc.Smaps(p.Host) // none if it has exited
		s := survey{process: p, settings: g.CRIUHas("memory-settings"), anyCode: g.CRIUHas("shared-code"), sync: g.CRIUHas("anonymous-sync"),
			targetCPUs: targetCPUs(g.TargetWords())}
		for m := range smaps {
			s.check(m)
		}
		s.endSegment()
		if !s.settings {
			if ksm, _ := proc.Read(p.Host, "ksm_stat"); proc.Field(ksm, "ksm_merge_any") == "yes" {
				s.needsCRIU("has KSM turned on for all its memory")
			}
		}
		found = append(found, s.found...)
	}
	return found, err
}

// survey goes through the mappings of one process.
type survey struct {
	process                 *carry.Process
	settings, anyCode, sync bool         // features of CRIU
	segment                 proc.Mapping // the System V segment that the last mapping belongs to, as far as it was seen
	segmentLink             string
	targetCPUs              uint64
	found                   []cluster.Blocker
}

func (s *survey) add(reason, remedy string) {
	if b := s.process.Blocker("mapping", reason, remedy); !slices.Contains(s.found, b) {
		s.found = append(s.found, b)
	}
}

func (s *survey) refuse(reason string) { s.add(reason, "end it, or "+carry.RestartRemedy) }

func (s *survey) needsCRIU(reason string) {
	s.add(reason+", which a stock CRIU does not restore", carry.NeedsCRIU)
}

func (s *survey) check(m proc.Mapping) {
	if !s.anyCode && m.Permissions[2] == 'x' {
		if s.anyCode = true; m.Shared() && m.Permissions[1] != 'w' || m.Permissions[0] != 'r' {
			s.add("has shared or execute-only code as its lowest executable mapping, where a stock CRIU cannot dump it", carry.NeedsCRIU)
		}
	}
	if m.Path == "[vdso]" && is32Bit(s.process.Proc("mem"), m.Start) && !is32Bit(s.process.Proc("exe"), 0) {
		s.refuse("has mapped a 32-bit vDSO into a 64-bit program")
	}
	if slices.Contains(kernelMappings, m.Path) {
		return
	}
	if strings.HasPrefix(m.Path, "socket:") {
		s.checkSocket(m)
		return
	}
	s.checkBacking(m)
	flags := strings.Fields(proc.Field(m.Details, "VmFlags"))
	if strings.HasPrefix(m.Path, "/memfd:") && slices.Contains(flags, "sh") && !slices.Contains(flags, "mw") { // CRIU seals it after it has mapped it
		s.refuse("has mapped a memfd that is sealed against writing through a writable descriptor")
	}
	for _, flag := range flags {
		switch {
		case flag == "lo" && m.Path == "[stack]" && !s.settings:
			s.needsCRIU("has called mlockall")
		case slices.Contains(carriedFlags, flag):
		case flag == "sf" && s.sync && (m.Inode == "0" || m.Path == "/dev/zero (deleted)" || strings.HasPrefix(m.Path, "[anon_shmem:") || strings.HasPrefix(m.Path, "/memfd:")):
		case patchedFlags[flag] != "":
			if !s.settings {
				s.needsCRIU("has " + patchedFlags[flag])
			}
		case refusedFlags[flag] != "":
			s.refuse("has mapped " + refusedFlags[flag])
		default:
			s.refuse(fmt.Sprintf("has a mapping with the unknown flag %q", flag))
		}
	}
	if key := proc.Field(m.Details, "ProtectionKey"); !s.settings && key != "" && key != "0" && m.Permissions[:3] != "--x" {
		s.needsCRIU("has memory with a protection key")
	}
}

// is32Bit reads the ELF header at an offset. It is false for a process that has exited.
func is32Bit(path string, offset uint64) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	var header [5]byte
	_, _ = f.ReadAt(header[:], int64(offset))
	return string(header[:]) == "\x7fELF\x01"
}

func (s *survey) checkBacking(m proc.Mapping) {
	has := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(m.Path, p) })
	}
	switch {
	case m.Path == "", m.Path == "[heap]", m.Path == "[stack]", has("[anon:", "[anon_shmem:", "/dev/zero", "/dev/shm/"):
	case m.Path == "/[aio] (deleted)":
		s.checkRing(m)
	case has("/SYSV") && strings.HasSuffix(m.Path, " (deleted)"):
		s.checkSegment(m)
	case !has("/"), m.Path == "/secretmem (deleted)":
		s.refuse(fmt.Sprintf("has mapped %q, which cannot be dumped", m.Path))
	case has("/dev/"):
		var st unix.Stat_t
		if unix.Stat(s.process.Proc(m.Link()), &st) == nil && st.Mode&unix.S_IFMT != unix.S_IFREG {
			s.refuse(fmt.Sprintf("has mapped the device %q", m.Path))
		}
	}
}

// checkSocket allows the ring of a packet socket, which CRIU maps again through a descriptor of the same process. The ring itself is its socket's matter.
func (s *survey) checkSocket(m proc.Mapping) {
	name := make([]byte, 32)
	n, err := unix.Getxattr(s.process.Proc(m.Link()), "system.sockprotoname", name)
	if err != nil {
		return // it has been unmapped
	}
	if protocol := unix.ByteSliceToString(name[:n]); protocol != "PACKET" {
		s.refuse("has mapped a " + protocol + " socket")
	} else if !slices.ContainsFunc(s.process.Files, func(f carry.File) bool { return f.Link == m.Path }) {
		s.refuse("has closed a socket whose ring it has mapped")
	}
}

// checkSegment finds a System V segment that one shmat cannot attach as it is.
func (s *survey) checkSegment(m proc.Mapping) {
	if m.Permissions[2] == 'x' {
		s.refuse("has attached a System V segment as executable")
	}
	if m.Inode == s.segment.Inode && m.Start == s.segment.End && m.Offset == m.Start-s.segment.Start {
		s.segment.End = m.End
		return
	}
	s.endSegment()
	s.segment, s.segmentLink = m, m.Link()
}

func (s *survey) endSegment() {
	var st unix.Stat_t
	if s.segmentLink != "" && unix.Stat(s.process.Proc(s.segmentLink), &st) == nil &&
		(s.segment.Offset != 0 || s.segment.End-s.segment.Start < (uint64(st.Size)+memory.PageSize-1)&^(memory.PageSize-1)) {
		s.refuse("has unmapped or moved a part of a System V segment")
	}
}

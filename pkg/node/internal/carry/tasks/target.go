package tasks

import (
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cpuid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/rlimit"
)

// checkLimits finds a process with a hard limit that the target cannot give. None can be raised inside, so the answer holds at the freeze.
func checkLimits(g *carry.Guest, all []*carry.Process) []cluster.Blocker {
	ceilings := rlimit.Parse(g.TargetWords())
	for p := range carry.While(g, all) {
		if resource, hard, found := ceilings.Exceeded(p.Host); found {
			reason := fmt.Sprintf("has the hard limit %s=%s, and the agent that is to restore it can give %d", rlimit.Name(resource), rlimit.Text(hard), ceilings[resource])
			return []cluster.Blocker{g.Stable(p.Blocker("limits", reason, "start that agent with such a limit or with CAP_SYS_RESOURCE, or "+carry.RestartRemedy))}
		}
	}
	return nil
}

// Components of the XSAVE area, a bit each.
const (
	stockComponents = 0x2ff         // x87, SSE, AVX, MPX, AVX-512 and protection keys
	tileComponents  = 1<<17 | 1<<18 // AMX
	tileData        = 1 << 18       // of no use without a permission
)

// mostXSave is the room that CRIU has for the area, in bytes.
const mostXSave = 16384 - 20

// processor is what the kernel has enabled.
type processor struct {
	components uint64
	size       uint32
}

func checkRegisters(g *carry.Guest, all []*carry.Process) (found []cluster.Blocker) {
	cpu := processor{cpuid.Components(), cpuid.XSaveSize()}
	if cpu.size > mostXSave {
		return []cluster.Blocker{{Code: "host", Reason: fmt.Sprintf("this processor has %d bytes of registers, and CRIU has room for %d", cpu.size, mostXSave), Remedy: carry.RestartRemedy}}
	}
	if g.CRIUHas("xsave-components") {
		return nil
	}
	for p := range carry.While(g, all) {
		if lost := cpu.dropped(func() (uint64, bool) { return g.Tasks().Components(p.PID) }); lost != 0 {
			reason := fmt.Sprintf("may use registers, such as those of AMX or APX, that a stock or earlier CRIU drops (XSAVE components %#x)", lost)
			return []cluster.Blocker{g.Stable(p.Blocker("thread", reason, carry.NeedsCRIU))}
		}
	}
	return nil
}

// dropped returns the components that a process may use and a stock CRIU does not save. Only a tracer could tell which are in use.
func (cpu processor) dropped(permitted func() (components uint64, known bool)) uint64 {
	lost := cpu.components &^ stockComponents
	if lost&tileData != 0 {
		if may, known := permitted(); known && may&tileData == 0 {
			lost &^= tileComponents
		}
	}
	return lost
}

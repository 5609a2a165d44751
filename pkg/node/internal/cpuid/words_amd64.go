package cpuid

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// instruction is CPUID.
type instruction func(leaf, subleaf uint32) (eax, ebx, ecx, edx uint32)

const (
	eax = iota
	ebx
	ecx
	edx
)

// featureWords are the registers that announce instructions of programs. Package cluster knows their bits.
var featureWords = []struct {
	leaf, subleaf uint32
	register      int
}{
	{1, 0, ecx}, {1, 0, edx}, {7, 0, ebx}, {7, 0, ecx}, {7, 0, edx}, {7, 1, eax}, {7, 1, ecx}, {7, 1, edx}, {0xd, 1, eax}, {0x14, 0, ebx}, {0x1e, 1, eax},
	{0x24, 1, ecx}, {0x29, 0, ebx}, {0x80000001, 0, ecx}, {0x80000001, 0, edx}, {0x80000008, 0, ebx}, {0x80000021, 0, eax}, {0xc0000001, 0, edx},
}

func words() (map[string]uint32, error) {
	var cores []map[string]uint32
	err := thread.Do(func() error {
		allowed := unix.NewCPUSet(maxCPUs)
		if err := unix.SchedGetaffinityDynamic(os.Getpid(), allowed); err != nil {
			return fmt.Errorf("list the CPUs: %w", err)
		}
		for cpu := range maxCPUs {
			if !allowed.IsSet(cpu) {
				continue
			}
			one := unix.NewCPUSet(maxCPUs)
			one.Set(cpu)
			if unix.SchedSetaffinityDynamic(0, one) == nil { // or it has gone offline
				cores = append(cores, instruction(cpuid).words())
			}
		}
		if len(cores) == 0 { // a seccomp filter may forbid the call
			cores = append(cores, instruction(cpuid).words())
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	all := merge(cores)
	all["xcr0"] = uint32(components())
	all["hwcap2"], err = hwcap2()
	return all, err
}

// maxCPUs is the most that Linux supports.
const maxCPUs = 8192

// words reads one core.
func (ask instruction) words() map[string]uint32 {
	out := map[string]uint32{}
	for _, w := range featureWords {
		out[fmt.Sprintf("%x.%d.e%cx", w.leaf, w.subleaf, 'a'+w.register)] = ask.read(w.leaf, w.subleaf)[w.register]
	}
	version := ask.read(0x24, 0)[ebx] & 0xff // each has all of the earlier ones
	out["avx10"] = 1<<version - 1
	return out
}

// read returns zeros for a leaf that the CPU lacks. The instruction may answer with another leaf's values then.
func (ask instruction) read(leaf, subleaf uint32) (r [4]uint32) {
	const rangeOf = 0xffff0000
	if last, _, _, _ := ask(leaf&rangeOf, 0); last&rangeOf != leaf&rangeOf || last < leaf {
		return r
	}
	if subleaf > 0 && leaf != 0xd { // which has no such count
		if last, _, _, _ := ask(leaf, 0); last < subleaf {
			return r
		}
	}
	r[eax], r[ebx], r[ecx], r[edx] = ask(leaf, subleaf)
	return r
}

// merge returns the bits that all cores have, and under WORD.some those that only some have.
func merge(cores []map[string]uint32) map[string]uint32 {
	out := map[string]uint32{}
	for name, all := range cores[0] {
		var some uint32
		for _, core := range cores {
			all, some = all&core[name], some|core[name]
		}
		if out[name] = all; some != all {
			out[name+".some"] = some &^ all
		}
	}
	return out
}

// hwcap2 is the word in which the kernel tells programs which instructions it has enabled.
func hwcap2() (uint32, error) {
	const atHWCap2 = 26
	vector, err := unix.Auxv()
	if err != nil {
		return 0, fmt.Errorf("read the auxiliary vector: %w", err)
	}
	for _, entry := range vector {
		if entry[0] == atHWCap2 {
			return uint32(entry[1]), nil
		}
	}
	return 0, nil
}

package cluster

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
)

// Components of XCR0. A program may use an instruction only if the kernel has enabled its registers.
const (
	stateNone   = 0
	stateXSave  = 1 << 0
	stateAVX    = 1<<1 | 1<<2
	stateMPX    = 1<<3 | 1<<4
	stateAVX512 = stateAVX | 1<<5 | 1<<6 | 1<<7
	statePKU    = 1 << 9
	stateAMX    = 1<<17 | 1<<18 // a process has to ask for them too, and that permission moves with it
	stateAPX    = 1 << 19
)

var stateNames = map[int]string{0: "xsave", 1: "xsave", 2: "avx", 3: "mpx", 4: "mpx", 5: "avx512", 6: "avx512", 7: "avx512", 9: "pku", 17: "amx", 18: "amx", 19: "apx"}

// cpuWord describes one word of [Features.CPUID].
type cpuWord struct {
	name string
	// features are the bits that stand for instructions of programs, by the components of XCR0 that they need.
	features byState
	// open: vendors announce new instructions here, so an unknown bit counts as one. The other words are full, or get mitigations with new microcode.
	open bool
	// ignored are the known bits of an open word that no program in a container can depend on: privileged features, hints, and what Linux does not enable.
	ignored []int
}

type byState map[uint32]map[int]string

var cpuWords = []cpuWord{
	{name: "1.0.edx", features: byState{stateNone: {0: "fpu", 4: "tsc", 8: "cx8", 11: "sep", 15: "cmov", 19: "clflush", 23: "mmx", 24: "fxsr", 25: "sse", 26: "sse2"}}},
	{name: "1.0.ecx", features: byState{
		stateNone:  {0: "pni", 1: "pclmulqdq", 9: "ssse3", 13: "cx16", 19: "sse4_1", 20: "sse4_2", 22: "movbe", 23: "popcnt", 25: "aes", 30: "rdrand"},
		stateXSave: {26: "xsave"},
		stateAVX:   {12: "fma", 28: "avx", 29: "f16c"}}},
	{name: "7.0.ebx", open: true, ignored: []int{0, 1, 2, 6, 7, 9, 10, 12, 13, 15, 20, 25}, features: byState{ // hwcap2 tells whether bit 0 is enabled
		stateNone:   {3: "bmi1", 4: "hle", 8: "bmi2", 11: "rtm", 18: "rdseed", 19: "adx", 23: "clflushopt", 24: "clwb", 29: "sha_ni"},
		stateAVX:    {5: "avx2"},
		stateMPX:    {14: "mpx"},
		stateAVX512: {16: "avx512f", 17: "avx512dq", 21: "avx512ifma", 26: "avx512pf", 27: "avx512er", 28: "avx512cd", 30: "avx512bw", 31: "avx512vl"}}},
	{name: "7.0.ecx", open: true, ignored: []int{2, 3, 7, 13, 16, 17, 18, 19, 20, 21, 23, 24, 25, 29, 30, 31}, features: byState{ // a shadow stack in use is a blocker
		stateNone:   {0: "prefetchwt1", 5: "waitpkg", 8: "gfni", 22: "rdpid", 27: "movdiri", 28: "movdir64b"},
		stateAVX:    {9: "vaes", 10: "vpclmulqdq"},
		statePKU:    {4: "ospke"},
		stateAVX512: {1: "avx512vbmi", 6: "avx512_vbmi2", 11: "avx512_vnni", 12: "avx512_bitalg", 14: "avx512_vpopcntdq"}}},
	{name: "7.0.edx", features: byState{
		stateNone:   {14: "serialize", 16: "tsxldtrk"},
		stateAVX512: {2: "avx512_4vnniw", 3: "avx512_4fmaps", 8: "avx512_vp2intersect", 23: "avx512_fp16"},
		stateAMX:    {22: "amx_bf16", 24: "amx_tile", 25: "amx_int8"}}},
	{name: "7.1.eax", open: true, ignored: []int{6, 8, 10, 11, 12, 17, 18, 19, 20, 22, 26, 27, 30}, features: byState{
		stateNone:   {3: "rao_int", 7: "cmpccxadd", 31: "movrs"},
		stateAVX:    {0: "sha512", 1: "sm3", 2: "sm4", 4: "avx_vnni", 23: "avx_ifma"},
		stateAVX512: {5: "avx512_bf16"},
		stateAMX:    {21: "amx_fp16"}}},
	{name: "7.1.ecx", open: true, ignored: []int{0, 1, 2, 4, 5}},
	{name: "7.1.edx", open: true, ignored: []int{13, 14, 15, 17, 18, 22, 23, 24}, features: byState{
		stateAVX:    {4: "avx_vnni_int8", 5: "avx_ne_convert", 10: "avx_vnni_int16"},
		stateAVX512: {19: "avx10"},
		stateAMX:    {8: "amx_complex"},
		stateAPX:    {21: "apx_f"}}},
	{name: "d.1.eax", open: true, ignored: []int{3, 4}, features: byState{stateXSave: {0: "xsaveopt", 1: "xsavec", 2: "xgetbv1"}}},
	{name: "14.0.ebx", features: byState{stateNone: {4: "ptwrite"}}},
	{name: "1e.1.eax", open: true, ignored: []int{0, 1, 2, 3}, features: byState{ // those four repeat bits of leaf 7
		stateAMX: {4: "amx_fp8", 6: "amx_tf32", 7: "amx_avx512", 8: "amx_movrs"}}},
	{name: "avx10", open: true, features: byState{stateAVX512: {0: "avx10.1", 1: "avx10.2"}}},
	{name: "24.1.ecx", open: true, features: byState{stateAVX512: {2: "avx10_vnni_int"}}},
	{name: "29.0.ebx", open: true, features: byState{stateAPX: {0: "apx_nci_ndd_nf"}}},
	{name: "80000001.0.ecx", features: byState{
		stateNone: {0: "lahf_lm", 5: "abm", 6: "sse4a", 7: "misalignsse", 8: "3dnowprefetch", 21: "tbm", 29: "mwaitx"},
		stateAVX:  {11: "xop", 16: "fma4"}}},
	{name: "80000001.0.edx", features: byState{stateNone: {11: "syscall", 22: "mmxext", 27: "rdtscp", 30: "3dnowext", 31: "3dnow"}}},
	{name: "80000008.0.ebx", features: byState{stateNone: {0: "clzero", 4: "rdpru"}}},
	{name: "80000021.0.eax", features: byState{stateAVX512: {23: "avx512_bmm"}}},
	{name: "c0000001.0.edx", features: byState{stateNone: {3: "rng_en", 7: "ace_en", 9: "ace2_en", 11: "phe_en", 13: "pmm_en"}}},
	{name: "hwcap2", open: true, features: byState{stateNone: {0: "ring3mwait", 1: "fsgsbase"}}},
}

// addressFlags are the flags of /proc/cpuinfo that count beside CPUID: only they tell that the kernel gives programs such addresses.
var addressFlags = []string{"la57", "lam"}

// feature names a bit, and says which components of XCR0 it needs. The name is empty if no program depends on it.
func (w cpuWord) feature(bit int) (name string, state uint32) {
	for state, names := range w.features {
		if name, ok := names[bit]; ok {
			return name, state
		}
	}
	if w.open && !slices.Contains(w.ignored, bit) {
		return fmt.Sprintf("bit %d of %s", bit, w.name), stateNone
	}
	return "", stateNone
}

// lackedInCPUID lists what programs may use on a, and cannot on b.
func lackedInCPUID(a, b Features) (lacks []string) {
	enabledA, enabledB := a.CPUID["xcr0"], b.CPUID["xcr0"]
	for _, w := range cpuWords {
		allB, read := b.CPUID[w.name]
		if !read { // by an earlier agent
			continue
		}
		allA, someA := a.CPUID[w.name], a.CPUID[w.name+".some"]
		missing := allA&^allB | someA&^(allB|b.CPUID[w.name+".some"])
		suspect := missing
		if enabledA != enabledB {
			suspect = allA | someA
		}
		for ; suspect != 0; suspect &= suspect - 1 {
			bit := bits.TrailingZeros32(suspect)
			if name, state := w.feature(bit); name != "" && enabledA&state == state && (missing>>bit&1 != 0 || enabledB&state != state) {
				lacks = append(lacks, name)
			}
		}
	}
	for _, flag := range addressFlags {
		if slices.Contains(a.CPUFlags, flag) && !slices.Contains(b.CPUFlags, flag) {
			lacks = append(lacks, flag)
		}
	}
	return lacks
}

// componentNames names the bits of an XCR0.
func componentNames(xcr0 uint32) (names []string) {
	for ; xcr0 != 0; xcr0 &= xcr0 - 1 {
		bit := bits.TrailingZeros32(xcr0)
		names = append(names, cmp.Or(stateNames[bit], fmt.Sprintf("bit %d of xcr0", bit)))
	}
	return slices.Compact(names)
}

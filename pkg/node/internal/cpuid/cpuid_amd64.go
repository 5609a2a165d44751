package cpuid

func cpuid(leaf, subleaf uint32) (eax, ebx, ecx, edx uint32)

func xsaveSize() uint32 {
	const osxsave = 1 << 27
	if _, _, ecx, _ := cpuid(1, 0); ecx&osxsave == 0 {
		return 512 // the FXSAVE area
	}
	_, size, _, _ := cpuid(0xd, 0)
	return size
}

func xcr0() (low, high uint32)

func components() uint64 {
	if xsaveSize() == 512 {
		return 0
	}
	low, high := xcr0()
	return uint64(high)<<32 | uint64(low)
}

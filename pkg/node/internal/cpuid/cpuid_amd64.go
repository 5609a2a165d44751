package cpuid

func cpuid(leaf uint32) (ebx, ecx uint32)

func xsaveSize() uint32 {
	const osxsave = 1 << 27
	if _, ecx := cpuid(1); ecx&osxsave == 0 {
		return 512 // the FXSAVE area
	}
	size, _ := cpuid(0xd)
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

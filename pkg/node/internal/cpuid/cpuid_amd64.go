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

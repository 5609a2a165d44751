package cluster

import (
	"maps"
	"strings"
	"testing"
)

// skylake has AVX-512, MPX and protection keys. The words in changed replace its own.
func skylake(name string, changed map[string]uint32, flags ...string) Node {
	words := map[string]uint32{"xcr0": 0x2ff, "hwcap2": 2, "1.0.ecx": 0xfffa3203, "1.0.edx": 0x1f8bfbff, "7.0.ebx": skylakeLeaf7, "7.0.ecx": 0x18, "7.0.edx": 0xbc000400, "d.1.eax": 0xf}
	for _, w := range cpuWords {
		words[w.name] += 0
	}
	maps.Copy(words, changed)
	return Node{Name: name, Info: NodeInfo{Features: Features{CRIU: "4.2.1", CRIUVersion: 40201, Transfer: []int32{2}, CPUID: words, CPUFlags: flags}}}
}

const skylakeLeaf7 = 0xd19f6ffb

func TestCPUIDIsCompared(t *testing.T) {
	type words = map[string]uint32
	const bmi2, avx512, mpx = 1 << 8, 0xd0030000, 1 << 14
	for name, tc := range map[string]struct {
		a, b        words
		there, back string // the end of the refusal
	}{
		"alike":                       {},
		"an instruction":              {b: words{"7.0.ebx": skylakeLeaf7 &^ bmi2}, there: "has: bmi2"},
		"not in /proc/cpuinfo":        {a: words{"7.1.eax": 1<<0 | 1<<7 | 1<<23}, there: "has: sha512, cmpccxadd, avx_ifma"},
		"unknown among instructions":  {a: words{"7.1.edx": 1 << 30}, there: "has: bit 30 of 7.1.edx"},
		"unknown among mitigations":   {a: words{"7.0.edx": 0xbc000400 | 1<<6, "80000021.0.eax": 1 << 26}},
		"mitigations":                 {a: words{"80000008.0.ebx": 1<<30 | 1<<12, "80000021.0.eax": 0xf8000120}, b: words{"7.0.edx": 0}},
		"privileged features":         {a: words{"1.0.ecx": 0x7ffefbff, "7.1.eax": 1<<17 | 1<<18, "7.0.ecx": 0x18 | 1<<2 | 1<<7}, b: words{"d.1.eax": 7}},
		"AMD repeats leaf 1":          {a: words{"80000001.0.edx": 0x2d93fbff}, b: words{"80000001.0.edx": 0x2c100800}},
		"a word of a later agent":     {a: words{"99.0.eax": 1}, b: words{"99.0.eax": 0}},
		"registers turned off":        {b: words{"xcr0": 0x21f}, there: "has: avx512f, avx512dq, avx512cd, avx512bw, avx512vl", back: "has avx512 on a and not on b; running programs depend on its size"},
		"levelled by clearcpuid":      {a: words{"xcr0": 7, "7.0.ecx": 8}, b: words{"xcr0": 7, "7.0.ecx": 0, "7.0.ebx": skylakeLeaf7 &^ (avx512 | mpx)}},
		"unknown registers":           {a: words{"xcr0": 0x2ff | 1<<20}, there: "has: bit 20 of xcr0", back: "has bit 20 of xcr0 on a and not on b; running programs depend on its size"},
		"AMX without its registers":   {a: words{"7.0.edx": 1 << 24, "1e.1.eax": 1 << 4}},
		"AMX":                         {a: words{"xcr0": 0x602ff, "7.1.eax": 1 << 21}, b: words{"xcr0": 0x602ff}, there: "has: amx_fp16"},
		"FSGSBASE turned off":         {b: words{"hwcap2": 0}, there: "has: fsgsbase"},
		"FSGSBASE off, or absent":     {a: words{"hwcap2": 0}, b: words{"hwcap2": 0, "7.0.ebx": skylakeLeaf7 &^ 1}},
		"versions of AVX10":           {a: words{"avx10": 3}, b: words{"avx10": 1}, there: "has: avx10.2"},
		"only some cores":             {b: words{"7.0.ebx": skylakeLeaf7 &^ bmi2, "7.0.ebx.some": bmi2}, there: "has: bmi2"},
		"some cores, and none":        {a: words{"7.1.eax.some": 1 << 7}, there: "has: cmpccxadd"},
		"two like hybrid CPUs":        {a: words{"7.1.eax.some": 1 << 7}, b: words{"7.1.eax.some": 1 << 7}},
		"each lacks what one has":     {a: words{"80000008.0.ebx": 1}, b: words{"7.0.ecx": 0x18 | 1<<5}, there: "has: clzero", back: "has: waitpkg"},
		"a long list is made shorter": {b: words{"1.0.edx": 0}, there: "has: fpu, tsc, cx8, sep, cmov, and 5 more"},
	} {
		a, b := skylake("a", tc.a), skylake("b", tc.b)
		for _, way := range [][2]string{{Incompatible(a, b), tc.there}, {Incompatible(b, a), tc.back}} {
			if got, want := way[0], way[1]; (got == "") != (want == "") || !strings.HasSuffix(got, want) {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

func TestFlagsCountOnlyWhereCPUIDDoesNotTell(t *testing.T) {
	old := skylake("old", nil, "avx")
	old.Info.Features.CPUID = nil
	earlier := skylake("earlier", nil)
	delete(earlier.Info.Features.CPUID, "7.1.eax")
	for name, tc := range map[string]struct {
		src, dst Node
		want     string
	}{
		"hidden on the target": {skylake("a", nil, "bmi2", "new_mitigation"), skylake("b", nil), ""},
		"five-level paging":    {skylake("a", nil, "la57"), skylake("b", nil), "has: la57"},
		"to an old agent":      {skylake("a", nil, "avx", "bmi2"), old, "has: bmi2"},
		"from an old agent":    {old, skylake("b", nil), "has: avx"},
		"old agent, alike":     {skylake("a", nil, "avx", "amd_ibpb_ret"), old, ""},
		"a word is not read":   {skylake("a", map[string]uint32{"7.1.eax": 1}), earlier, ""},
	} {
		if got := Incompatible(tc.src, tc.dst); (got == "") != (tc.want == "") || !strings.HasSuffix(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestEachBitHasOneMeaning(t *testing.T) {
	for _, w := range cpuWords {
		meanings := map[int]int{}
		for _, bit := range w.ignored {
			meanings[bit]++
		}
		for _, names := range w.features {
			for bit := range names {
				meanings[bit]++
			}
		}
		for bit, n := range meanings {
			if n > 1 || bit > 31 {
				t.Errorf("bit %d of %s is listed %d times", bit, w.name, n)
			}
		}
	}
}

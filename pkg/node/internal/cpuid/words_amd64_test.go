package cpuid

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func host(words map[string]uint32) cluster.Node {
	return cluster.Node{Info: cluster.NodeInfo{Features: cluster.Features{CRIU: "4.2", CRIUVersion: 40200, Transfer: []int32{2}, CPUID: words}}}
}

// The kernel is the witness for the words that are read, and for the names of their bits.
func TestWordsAgreeWithTheKernel(t *testing.T) {
	words, err := Words()
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		t.Fatal(err)
	}
	flags := strings.Fields(regexp.MustCompile(`(?m)^flags\s*:(.*)`).FindStringSubmatch(string(info))[1])
	var named []string
	for word, value := range words {
		for bit := range 32 {
			less := maps.Clone(words)
			less[word] = value &^ (1 << bit)
			if _, name, ok := strings.Cut(cluster.Incompatible(host(words), host(less)), "has: "); ok && word != "xcr0" {
				named = append(named, name)
			}
		}
	}
	for _, flag := range strings.Fields(`sse2 pni ssse3 sse4_1 sse4_2 popcnt cx16 aes pclmulqdq movbe adx bmi1 bmi2 abm lahf_lm rdtscp fma f16c avx avx2
		avx512f avx512bw avx512cd avx512dq avx512vl avx512_vnni avx_vnni amx_tile sha_ni gfni vaes clwb clflushopt xsave xsaveopt xsavec ospke fsgsbase sse4a clzero`) {
		if slices.Contains(flags, flag) != slices.Contains(named, flag) {
			t.Errorf("%s: in /proc/cpuinfo %t, by CPUID %v", flag, slices.Contains(flags, flag), named)
		}
	}
}

func TestEveryWordIsCompared(t *testing.T) {
	none, err := Words()
	if err != nil {
		t.Fatal(err)
	}
	for word := range none {
		none[word] = 0
	}
	none["xcr0"] = ^uint32(0)
	for word := range none {
		more := maps.Clone(none)
		if more[word] = ^none[word]; cluster.Incompatible(host(more), host(none)) == "" {
			t.Errorf("%s decides nothing", word)
		}
	}
}

func TestLeavesThatTheCPULacksAreZero(t *testing.T) {
	// As Intel's do, it answers each leaf beyond its last with the values of that.
	upTo := func(last uint32) instruction {
		return func(leaf, subleaf uint32) (eax, ebx, ecx, edx uint32) {
			switch {
			case leaf == 0:
				return last, 0, 0, 0
			case leaf == 0x80000000:
				return 0x80000008, 0, 0, 0
			case leaf == 7 && subleaf == 0:
				return 0, 7, 7, 7
			}
			return 1, 2, 3, 4
		}
	}
	got := upTo(0xd).words()
	maps.DeleteFunc(got, func(_ string, v uint32) bool { return v == 0 })
	want := map[string]uint32{"1.0.ecx": 3, "1.0.edx": 4, "7.0.ebx": 7, "7.0.ecx": 7, "7.0.edx": 7, "d.1.eax": 1, "80000001.0.ecx": 3, "80000001.0.edx": 4, "80000008.0.ebx": 2}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := upTo(0x24).words(); got["avx10"] != 0b11 || got["24.1.ecx"] != 3 {
		t.Errorf("AVX10.2: %v", got)
	}
}

func TestCoresThatDiffer(t *testing.T) {
	got := merge([]map[string]uint32{{"a": 0b011, "b": 5}, {"a": 0b110, "b": 5}})
	if want := map[string]uint32{"a": 0b010, "a.some": 0b101, "b": 5}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

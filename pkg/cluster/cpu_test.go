package cluster

import (
	"strings"
	"testing"
)

func TestCPUCompatibility(t *testing.T) {
	host := func(flags string, xsave uint32) Node {
		return Node{Info: NodeInfo{Features: Features{CRIU: "4.2.1", CRIUVersion: 40201, Transfer: []int32{2}, CPUFlags: strings.Fields(flags), XSaveSize: xsave}}}
	}
	for name, tc := range map[string]struct {
		src, dst Node
		want     string
	}{
		"system flags differ":   {host("avx2 pti md_clear vmx hypervisor", 832), host("avx2", 832), ""},
		"more instructions":     {host("avx2", 832), host("avx2 sha_ni", 832), ""},
		"missing instruction":   {host("pti avx2", 832), host("avx", 832), "has: avx2"},
		"missing unknown flag":  {host("avx99", 832), host("avx", 832), "has: avx99"},
		"larger register state": {host("avx2", 832), host("avx2 avx512f", 2688), "XSAVE"},
		"size not reported":     {host("avx2", 0), host("avx2", 832), ""},
	} {
		if got := Incompatible(tc.src, tc.dst); (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

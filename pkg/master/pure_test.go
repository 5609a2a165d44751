package master

import (
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestIncompatible(t *testing.T) {
	base := newAgent("x").info.Features
	for _, tc := range []struct {
		name string
		edit func(src, dst *cluster.Features)
		says string // empty: compatible
	}{
		{"equal", func(_, _ *cluster.Features) {}, ""},
		{"target can more", func(_, dst *cluster.Features) { dst.CPUFlags = append(dst.CPUFlags, "avx512f") }, ""},
		{"newer kernel at the target", func(_, dst *cluster.Features) { dst.Kernel = "7.0" }, ""},
		{"another patch level of CRIU", func(_, dst *cluster.Features) { dst.CRIUVersion = 40202 }, ""},
		{"no CRIU at the target", func(_, dst *cluster.Features) { dst.CRIU = "" }, "node dst has no usable CRIU"},
		{"no CRIU at the source", func(src, _ *cluster.Features) { src.CRIUVersion = 0 }, "node src has no usable CRIU"},
		{"no tmpfs at the target", func(_, dst *cluster.Features) { dst.CRIU, dst.NotLive = "", "/run is no tmpfs" }, "node dst: /run is no tmpfs"},
		{"another CRIU", func(_, dst *cluster.Features) { dst.CRIU, dst.CRIUVersion = "4.1", 40100 }, "CRIU 4.2.1 on src and 4.1 on dst"},
		{"arch", func(_, dst *cluster.Features) { dst.Arch = "arm64" }, "arm64 on dst"},
		{"cgroup", func(_, dst *cluster.Features) { dst.Cgroup = "v1" }, "cgroup v2 on src, v1 on dst"},
		{"older kernel", func(_, dst *cluster.Features) { dst.Kernel = "6.6.30-lts" }, "kernel 6.6.30-lts on dst is older"},
		{"no common protocol", func(_, dst *cluster.Features) { dst.Transfer = []int32{2} }, "no common version"},
		{"lacks flags", func(src, _ *cluster.Features) { src.CPUFlags = []string{"a", "b", "c", "d", "e", "f", "g"} }, "a, b, c, d, e, and 2 more"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			src, dst := cluster.Node{Name: "src"}, cluster.Node{Name: "dst"}
			src.Info.Features, dst.Info.Features = base, base
			src.Info.Features.CPUFlags, dst.Info.Features.CPUFlags = slices.Clone(base.CPUFlags), slices.Clone(base.CPUFlags)
			tc.edit(&src.Info.Features, &dst.Info.Features)
			got := cluster.Incompatible(src, dst)
			if (got == "") != (tc.says == "") || !strings.Contains(got, tc.says) {
				t.Errorf("got %q, want %q", got, tc.says)
			}
		})
	}
}

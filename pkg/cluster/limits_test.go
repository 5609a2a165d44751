package cluster

import (
	"strings"
	"testing"
)

func TestLimitsAreValidated(t *testing.T) {
	image := func(bytes, inodes uint64) Spec {
		return Spec{}.WithDisk(Disk{Layout: LayoutImage, Bytes: bytes, Inodes: inodes})
	}
	for _, tc := range []struct {
		spec Spec
		want string
	}{
		{Spec{Layout: LayoutDir, CPUMask: "0-3,8", IOPrio: new(0), IOLimit: 1 << 20, IOPSLimit: 2}, ""},
		{image(16<<20, 4096), ""},
		{image(16<<20, 4097), "at most 4096"},
		{image(15<<20, 0), "16M to 15T"},
		{Spec{Layout: "ploop"}, "dir or image"},
		{Spec{Layout: LayoutImage, Storage: "nfs"}, "two hosts"},
		{Spec{Layout: LayoutImage, Unlimited: Unlimited{Disk: true}}, "needs a size"},
		{Spec{CPUMask: "3-1"}, "cpumask"},
		{Spec{CPUMask: "0,"}, "cpumask"},
		{Spec{CPUMask: "0\n1"}, "cpumask"},
		{Spec{IOPrio: new(8)}, "0 to 7"},
		{Spec{IOLimit: 10}, "iolimit"},
		{Spec{DiskInodes: 5}, "diskinodes"},
	} {
		tc.spec.Template = "t"
		if err := tc.spec.WithDefaults().Validate(); (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: %v; want %q", tc.spec, err, tc.want)
		}
	}
}

func TestUnsupportedBy(t *testing.T) {
	current := Features{Format: Format4, CPUs: "0-3", NoImage: "no loop"}
	for _, tc := range []struct {
		spec Spec
		node Features
		want string
	}{
		{Spec{Fallback: FallbackStop}, Features{}, ""},
		{Spec{IOPrio: new(0)}, Features{}, "its agent is too old for --ioprio"},
		{Spec{Unlimited: Unlimited{Memory: true}}, Features{}, "its agent is too old for --ram unlimited"},
		{Spec{CPUMask: "1,3"}, current, ""},
		{Spec{CPUMask: "3-4"}, current, "it has only the CPUs 0-3"},
		{Spec{Layout: LayoutImage}, current, "it cannot hold images: no loop"},
	} {
		if got := tc.spec.UnsupportedBy(tc.node); got != tc.want {
			t.Errorf("%+v: %q, want %q", tc.spec, got, tc.want)
		}
	}
}

func TestGrownImageCanGrowOnline(t *testing.T) {
	for _, inodes := range []uint64{0, 128, 1000, 4096} {
		for old := uint64(MinImage); old < 600<<20; old += 23 << 20 {
			for bytes := old; bytes < 900<<20; bytes += 37 << 20 {
				d := Disk{Layout: LayoutImage, Bytes: old, Inodes: inodes}
				if g := d.Grown(bytes); !d.Geometry().GrowsTo(g.Geometry()) || g.Inodes < inodes {
					t.Fatalf("%+v grown to %+v", d, g)
				}
			}
		}
	}
}

func FuzzParseCPUs(f *testing.F) {
	for _, seed := range []string{"0", "0-3,8", "", "-", "1-", "8192", "1-2-3"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, list string) {
		if set, ok := parseCPUs(list); ok && (set.Sign() == 0 || set.BitLen() > maxCPU+1 || strings.Trim(list, "0123456789,-") != "") {
			t.Errorf("%q is taken for %b", list, set)
		}
	})
}

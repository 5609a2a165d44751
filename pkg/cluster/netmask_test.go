package cluster

import (
	"net/netip"
	"testing"
)

func FuzzWithPrefixLength(f *testing.F) {
	for text, want := range map[string]string{"10.0.0.5/255.255.255.0": "10.0.0.5/24", "10.0.0.5/255.255.255.255": "10.0.0.5/32", "10.0.0.5/0.0.0.0": "10.0.0.5/0",
		"10.0.0.5/255.0.255.0": "", "10.0.0.5/0.0.0.255": "", "fd00::5/255.255.0.0": "", "10.0.0.5/24": "", "auto": ""} {
		f.Add(text)
		if got := WithPrefixLength(text); got != want && (want != "" || got != text) {
			f.Errorf("%s: %s", text, got)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		got := WithPrefixLength(text)
		if p, err := netip.ParsePrefix(got); got != text && (err != nil || p.Addr() != AddrOf(text)) {
			t.Errorf("%q became %q", text, got)
		}
	})
}

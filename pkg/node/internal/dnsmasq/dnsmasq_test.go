package dnsmasq

import (
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestUpstream(t *testing.T) {
	for given, want := range map[string]string{"": "", "fe80::1%eth0": "", "192.0.2.1 fe80::1%eth0 fd00::1": "--server=192.0.2.1 --server=fd00::1 --no-resolv"} {
		args := configOf("/dns/1", cluster.NodeNetwork{Name: "back"}, strings.Fields(given)).args
		args = slices.DeleteFunc(args, func(a string) bool { return !strings.HasPrefix(a, "--server=") && a != "--no-resolv" })
		if got := strings.Join(args, " "); got != want {
			t.Errorf("%q gives %q, want %q", given, got, want)
		}
	}
}

func TestWithoutTheProgram(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	s, n := New(t.TempDir(), nil), cluster.NodeNetwork{Name: "back", ID: 1, DNS: new(true)}
	s.Serve(n)
	if p := s.Problems(); !strings.Contains(p[cluster.AnyNetwork], "install dnsmasq-base") || p["back"] == "" {
		t.Errorf("%q", p)
	}
	s.Stop(n.ID)
	if p := s.Problems(); p["back"] != "" {
		t.Errorf("a former gateway reports %q", p)
	}
}

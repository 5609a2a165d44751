package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func withRoutes(routes ...string) Spec {
	return Spec{Template: "t", Net: Network{Addresses: []string{"10.0.0.5/24"}, Gateway: "10.0.0.1", Routes: routes}}.WithDefaults()
}

func TestRoutesAreRefused(t *testing.T) {
	for routes, want := range map[string]string{
		"10.1.0.0/16":                                    "no gateway",
		"10.1.0.1/16,via=10.0.0.7":                       "not a subnet",
		"10.1.0.0/16,via=fe80::1":                        "different IP versions",
		"10.1.0.0/16,via=0.0.0.0":                        "is not via=ADDR",
		"10.1.0.0/16,via=10.0.0.7,dev=wg0":               "is not via=ADDR",
		"10.1.0.0/16,via=10.0.0.5":                       "of the container itself",
		"10.1.0.0/16,via=10.0.0.255":                     "broadcast",
		"default,via=10.0.0.7":                           "--gateway",
		"10.1.0.1,via=10.0.0.7 10.1.0.1/32,via=10.0.0.8": "another route",
	} {
		if err := withRoutes(strings.Fields(routes)...).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", routes, err, want)
		}
	}
}

func TestRoutesNeedAnAddress(t *testing.T) {
	s := withRoutes("10.1.0.0/16,via=10.0.0.7", "default,via=fe80::1", "10.2.0.0/16,via=10.0.0.7,dev=eth1")
	if got := fmt.Sprint(s.Net.RoutesInForce()); s.Validate() != nil || got != "[10.1.0.0/16,via=10.0.0.7]" {
		t.Errorf("%s, %v", got, s.Validate())
	}
}

func TestRoutesAndIDRangesNeedNewAgents(t *testing.T) {
	for _, s := range []Spec{withRoutes("10.1.0.0/16,via=10.0.0.7"), {Binds: []Bind{{Source: "/a", MountPoint: "/a", IDRanges: "100000"}}}} {
		if s.UnsupportedBy(Features{Format: Format5}) == "" || s.UnsupportedBy(Features{Format: Format6}) != "" {
			t.Errorf("%+v is not for agents from format 6 on", s)
		}
	}
}

func TestLimitsOfRoutesAndIDRanges(t *testing.T) {
	list := func(format string, n int64) (all []string) {
		for i := range n {
			all = append(all, fmt.Sprintf(format, i))
		}
		return all
	}
	limittest.Try(t, "routes of a container", func(_ *testing.T, n int64) error {
		return withRoutes(list("10.1.%d.0/24,via=10.0.0.7", n)...).Validate()
	})
	limittest.Try(t, "ranges of IDs in a bind mount", func(_ *testing.T, n int64) error {
		_, err := ParseBind("/a:/a,idmap=" + strings.Join(list("b:%d:1%[1]d0:1", n), "+"))
		return err
	})
}

func FuzzParseRoute(f *testing.F) {
	f.Add("default,via=fe80::1,dev=eth1")
	f.Add("10.1.0.0/16,via=10.0.0.7")
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := ParseRoute(text); err == nil {
			if again, err := ParseRoute(r.String()); err != nil || again != r {
				t.Errorf("%#v is read back as %#v, %v", r, again, err)
			}
		}
	})
}

func FuzzParseIDRanges(f *testing.F) {
	f.Add("100000")
	f.Add("b:0:100000:1000+u:1000:1000:1+g:1000:4294967294:1")
	f.Fuzz(func(t *testing.T, text string) {
		spans, err := ParseIDRanges(text)
		if err != nil {
			return
		}
		again, err := ParseIDRanges(FormatIDRanges(spans))
		if err != nil || len(again) != len(spans) || slices.ContainsFunc(spans, func(s IDSpan) bool { return !slices.Contains(again, s) }) {
			t.Errorf("%v is read back as %v, %v", spans, again, err)
		}
	})
}

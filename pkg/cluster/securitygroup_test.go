package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

var standardRules = map[string]string{
	"in tcp 80":                            "in tcp 80",
	" IN  TCP 443, 80 ,80 FROM any\r":      "in tcp 80,443",
	"out 17 8000 - 8100,53 to 10.0.0.1/32": "out udp 53,8000-8100 to 10.0.0.1",
	"in 58 from FD00:0::/8":                "in icmp from fd00::/8",
	"in any from 10.0.0.0/255.0.0.0":       "in any from 10.0.0.0/8",
	"in any from 0.0.0.0/0":                "in any from 0.0.0.0/0",
	"out 47 to back_end-2":                 "out 47 to back_end-2",
	"out none":                             "out none",
}

func TestFirewallRules(t *testing.T) {
	for text, want := range standardRules {
		if r, err := ParseFirewallRule(text); err != nil || r.String() != want {
			t.Errorf("%q is %q, %v; want %q", text, r, err, want)
		}
	}
	for text, why := range map[string]string{
		"": "begin with", "tcp 80": "begin with", "in http": "protocol", "in 44": "protocol", "in tcp 0": "not a port", "in tcp 65536": "not a port",
		"in tcp 90-80": "not a port", "in tcp 80 443": "not a port", "in tcp 80,": "not a port", "in icmp 8": "only tcp and udp", "in any 80": "only tcp and udp",
		"in tcp 80 to web": "other end", "out tcp from web": "other end", "in tcp from": "one subnet", "in tcp from a b": "one subnet", "in tcp from a 80": "one subnet",
		"in tcp from 10.0.0.300": "not an address", "in tcp from 10.0.0.5/24": "could mean", "in tcp from ::ffff:10.0.0.1": "not an address",
		"in tcp from fe80::1%eth0": "not an address", "in tcp from Web": "not an address", "out none to web": "nothing can follow",
		"in tcp " + strings.Repeat("1,", 300): "longer",
	} {
		_, err := ParseFirewallRule(text)
		if invalid, ok := errors.AsType[*InvalidError](err); !ok || !strings.Contains(invalid.Why, why) {
			t.Errorf("%q: %v; want %q", text, err, why)
		}
	}
}

func FuzzParseFirewallRule(f *testing.F) {
	for text := range standardRules {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseFirewallRule(text)
		if err != nil {
			return
		}
		if again, err := ParseFirewallRule(r.String()); err != nil || fmt.Sprintf("%#v", again) != fmt.Sprintf("%#v", r) {
			t.Errorf("%q is %#v, and its standard form %#v, %v", text, r, again, err)
		}
	})
}

func TestEditingAGroup(t *testing.T) {
	g := SecurityGroup{Name: "web", Rules: []string{"in tcp 80,443", "in icmp"}}
	edited, err := g.Edited([]string{"in TCP 22 from admin", "in 1"}, []string{"in tcp 443,80"})
	if want := []string{"in icmp", "in tcp 22 from admin"}; err != nil || !slices.Equal(edited.Rules, want) || g.Rules[0] != "in tcp 80,443" {
		t.Errorf("%q, %v; want %q, and the original as it was: %q", edited.Rules, err, want, g.Rules)
	}
	if _, err := g.Edited(nil, []string{"in tcp 80"}); !errors.Is(err, ErrNotInList) {
		t.Errorf("removing a part of a rule: %v", err)
	}
}

func TestLimitsOfGroups(t *testing.T) {
	numbered := func(n int64, format string) (all []string) {
		for i := range n {
			all = append(all, fmt.Sprintf(format, i+1))
		}
		return all
	}
	limittest.Try(t, "rules of a security group", func(_ *testing.T, n int64) error {
		_, err := SecurityGroup{Name: "a", Rules: []string{"in tcp 1,2,3"}}.Edited(numbered(n-3, "in udp %d"), nil)
		return err
	})
	limittest.Try(t, "ports and ranges of a rule", func(_ *testing.T, n int64) error {
		_, err := ParseFirewallRule("in tcp " + strings.Join(numbered(n, "%d"), ","))
		return err
	})
	limittest.Try(t, "security groups of a container", func(_ *testing.T, n int64) error {
		return Spec{Template: "a", Net: Network{SecurityGroups: numbered(n, "g%d")}}.WithDefaults().Validate()
	})
}

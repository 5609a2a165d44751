package hostfw

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
)

// vxlanPort is that of RFC 7348.
const vxlanPort = 4789

const dnsPort = 53

// portPrefixes begin the names of the bridge ports of containers, and of those that hold their frames during a migration.
var portPrefixes = []string{"vz", "vh"}

// builtIn names the chains of iptables by their hooks.
var builtIn = map[uint32]string{unix.NF_INET_LOCAL_IN: "INPUT", unix.NF_INET_FORWARD: "FORWARD", unix.NF_INET_LOCAL_OUT: "OUTPUT"}

// program returns the iptables command that manages a table; empty if it is not one of iptables.
func program(t firewall.HostTable) string {
	name := map[string]string{"ip": "iptables", "ip6": "ip6tables"}[t.Family]
	if t.Legacy {
		return name + "-legacy"
	}
	for hook, chain := range builtIn {
		if name != "" && slices.Contains(t.Chains[hook], chain) && slices.Contains([]string{"filter", "mangle", "security"}, t.Name) {
			return name + "-nft"
		}
	}
	return ""
}

// admit makes the agent's chains in a filter table of iptables accept the paths and nothing else.
func admit(t firewall.HostTable, paths []Path) error {
	program := program(t)
	if program == "" || t.Name != "filter" {
		return nil
	}
	saved, err := run("", program+"-save", "-t", "filter")
	if errors.Is(err, exec.ErrNotFound) { // the test tells whether that matters
		return nil
	}
	script := changes(saved, wanted(paths, t.Family == "ip6"))
	if err == nil && script != "" {
		_, err = run("*filter\n"+script+"COMMIT\n", program+"-restore", "--wait", "--noflush")
	}
	return err
}

func run(stdin string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w %s", argv[0], err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	return string(out), err
}

// wanted returns, by built-in chain, the matches for the paths of an IP version, spelled as iptables-save does.
func wanted(paths []Path, ipv6 bool) map[string][]string {
	rules, seen := map[string][]string{}, map[string]bool{}
	add := func(chain, format string, args ...any) {
		if match := fmt.Sprintf(format, args...); !seen[chain+match] {
			rules[chain], seen[chain+match] = append(rules[chain], match), true
		}
	}
	for _, p := range paths {
		switch {
		case p.Near.Is6() != ipv6:
		case p.Kind == Tunnel:
			for _, peer := range p.peers() {
				add("INPUT", "-s %s -p udp -m udp --dport %d", peer, vxlanPort)
				add("OUTPUT", "-d %s -p udp -m udp --dport %d", peer, vxlanPort)
			}
		case p.Kind == DNS:
			for _, protocol := range []string{"udp", "tcp"} {
				add("INPUT", "-i %s -p %s -m %[2]s --dport %d", p.Device.Name, protocol, dnsPort)
				add("OUTPUT", "-o %s -p %s -m %[2]s --sport %d", p.Device.Name, protocol, dnsPort)
			}
		case p.Kind != Bridged:
			add("FORWARD", "-i %s", p.Device.Name)
			add("FORWARD", "-o %s", p.Device.Name)
		case ipv6 && p.Device.Filtered6 || !ipv6 && p.Device.Filtered4: // a physdev match would load br_netfilter
			for _, prefix := range portPrefixes {
				add("FORWARD", "-m physdev --physdev-in %s+ --physdev-is-bridged", prefix)
				add("FORWARD", "-m physdev --physdev-out %s+ --physdev-is-bridged", prefix)
			}
		}
	}
	return rules
}

func (p Path) peers() (all []netip.Prefix) {
	if p.From.IsValid() {
		return []netip.Prefix{p.From.Masked()}
	}
	for _, peer := range p.Far {
		all = append(all, netip.PrefixFrom(peer, peer.BitLen()))
	}
	return all
}

// closing matches a rule that refuses whatever is left. ufw logs and rejects that in chains of its own.
var closing = regexp.MustCompile(`^(-m comment --comment ("[^"]*"|\S+) )?-j (DROP|REJECT( .*)?|ufw6?-(after-logging|reject)-[a-z]+)$`)

// changes returns the lines for iptables-restore that give a saved filter table the wanted rules; none if it has them. Only a chain that
// refuses by default gets any. They come last, so that the administrator's own rules decide first.
func changes(saved string, want map[string][]string) string {
	var script strings.Builder
	for _, chain := range []string{"FORWARD", "INPUT", "OUTPUT"} {
		own := "VZCLUSTER-" + chain
		rules, jump := rulesOf(saved, chain), "-j "+own
		others := slices.DeleteFunc(slices.Clone(rules), func(r string) bool { return r == jump })
		at := slices.IndexFunc(others, closing.MatchString)
		closed := strings.Contains(saved, "\n:"+chain+" DROP ") || slices.ContainsFunc(others, func(r string) bool { return closing.MatchString(r) && !strings.Contains(r, "-j ufw") })
		if at < 0 {
			at = len(others)
		}
		var accepts []string
		wantRules := others
		if closed && len(want[chain]) > 0 {
			for _, match := range want[chain] {
				accepts = append(accepts, match+" -j ACCEPT")
			}
			wantRules = slices.Insert(slices.Clone(others), at, jump)
		}
		exists := strings.Contains(saved, "\n:"+own+" ")
		if exists == (accepts != nil) && slices.Equal(rules, wantRules) && slices.Equal(rulesOf(saved, own), accepts) {
			continue
		}
		fmt.Fprintf(&script, ":%s - [0:0]\n", own) // creates or empties it
		script.WriteString(strings.Repeat("-D "+chain+" "+jump+"\n", len(rules)-len(others)))
		for _, rule := range accepts {
			fmt.Fprintf(&script, "-A %s %s\n", own, rule)
		}
		switch {
		case accepts == nil:
			fmt.Fprintf(&script, "-X %s\n", own)
		case at == len(others):
			fmt.Fprintf(&script, "-A %s %s\n", chain, jump)
		default:
			fmt.Fprintf(&script, "-I %s %d %s\n", chain, at+1, jump)
		}
	}
	return script.String()
}

func rulesOf(saved, chain string) (rules []string) {
	for line := range strings.Lines(saved) {
		if rule, ok := strings.CutPrefix(strings.TrimSpace(line)+" ", "-A "+chain+" "); ok {
			rules = append(rules, strings.TrimSpace(rule))
		}
	}
	return rules
}

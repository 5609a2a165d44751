package foreign

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxFirewallLines bounds the time that a file of Proxmox's firewall takes.
const maxFirewallLines = 20000

// firewallFile is CTID.fw or cluster.fw: its lines without comments, by their section's heading in lower case.
type firewallFile map[string][]string

var firewallSectionRE = regexp.MustCompile(`^\[\s*(.+?)\s*\]$`)

func parseFirewallFile(raw []byte) (firewallFile, error) {
	text, err := cli.ReadText(bytes.NewReader(raw), MaxConfig)
	if err != nil {
		return nil, err
	}
	f, section, number := firewallFile{}, "", 0
	for line := range strings.Lines(cli.ToUTF8(text)) {
		line, _, _ = strings.Cut(line, "#")
		line, number = strings.Join(strings.Fields(line), " "), number+1
		switch heading := firewallSectionRE.FindStringSubmatch(line); {
		case number > maxFirewallLines:
			return nil, fmt.Errorf("it has more than %d lines", maxFirewallLines)
		case heading != nil:
			section = strings.ToLower(heading[1])
			f[section] = append(f[section], []string{}...)
		case line == "":
		case section == "":
			return nil, fmt.Errorf("line %d: %.40q is in no section such as [OPTIONS] or [RULES]; is it a file of /etc/pve/firewall?", number, line)
		default:
			f[section] = append(f[section], line)
		}
	}
	return f, nil
}

// option returns the last value in lower case.
func (f firewallFile) option(name string) (value string) {
	for _, line := range f["options"] {
		if key, v, _ := strings.Cut(strings.ToLower(line), ":"); strings.TrimSpace(key) == name {
			value = strings.TrimSpace(v)
		}
	}
	return value
}

// firewallNames resolves aliases and IP sets. The guest's hide the cluster's.
type firewallNames struct{ guest, cluster firewallFile }

var errClusterFile = errors.New("is not defined in what was given; --cluster-firewall takes /etc/pve/firewall/cluster.fw")

func (n firewallNames) files(name string) (bare string, in []firewallFile) {
	switch scope, bare, scoped := strings.Cut(strings.ToLower(name), "/"); {
	case !scoped:
		return scope, []firewallFile{n.guest, n.cluster}
	case scope == "guest":
		return bare, []firewallFile{n.guest}
	case scope == "dc":
		return bare, []firewallFile{n.cluster}
	}
	return "", nil
}

func parseSubnet(text string) (netip.Prefix, bool) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(ip, ip.BitLen()), !ip.Is4In6()
	}
	p, err := netip.ParsePrefix(cluster.WithPrefixLength(text))
	return p.Masked(), err == nil && !p.Addr().Is4In6()
}

// one takes an address, a subnet or an alias.
func (n firewallNames) one(text string) (netip.Prefix, error) {
	if p, ok := parseSubnet(text); ok {
		return p, nil
	}
	if first, _, _ := strings.Cut(text, "-"); text == "" || text[0] == '!' || cluster.AddrOf(first).IsValid() {
		return netip.Prefix{}, fmt.Errorf("%.60s is no subnet", text)
	}
	name, in := n.files(text)
	for _, f := range in {
		for _, line := range f["aliases"] {
			if alias, value, _ := strings.Cut(line, " "); strings.EqualFold(alias, name) {
				if p, ok := parseSubnet(value); ok {
					return p, nil
				}
			}
		}
	}
	return netip.Prefix{}, fmt.Errorf("the alias %.60s %w", text, errClusterFile)
}

// subnets takes a list of what one takes, or +SET. Nothing means all addresses.
func (n firewallNames) subnets(text string) (all []netip.Prefix, _ error) {
	if text == "" {
		return []netip.Prefix{anyIPv4, anyIPv6}, nil
	}
	entries := strings.Split(text, ",")
	if set, isSet := strings.CutPrefix(text, "+"); isSet {
		name, in := n.files(set)
		found := false
		for i := 0; i < len(in) && !found; i++ {
			if entries, found = in[i]["ipset "+name]; found && (i > 0 || strings.HasPrefix(strings.ToLower(set), "dc/")) {
				n.guest = nil // the cluster's sets have the cluster's aliases
			}
		}
		if !found {
			return nil, fmt.Errorf("the IP set %.60s %w", set, errClusterFile)
		}
	}
	if len(entries) > cluster.MaxGroupRules {
		return nil, errTooManyRules
	}
	for _, entry := range entries {
		p, err := n.one(entry)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// firewallMacros has what Proxmox's names of services stand for, as PROTOCOL/PORTS.
var firewallMacros = map[string]string{
	"auth": "tcp/113", "bgp": "tcp/179", "ceph": "tcp/3300,6789,6800:7300", "dns": "tcp/53 udp/53", "ftp": "tcp/21", "git": "tcp/9418", "gre": "47",
	"http": "tcp/80", "https": "tcp/443", "imap": "tcp/143", "imaps": "tcp/993", "ipsecnat": "udp/500,4500 50", "irc": "tcp/6667", "l2tp": "udp/1701",
	"ldap": "tcp/389", "ldaps": "tcp/636", "mail": "tcp/25,465,587", "mdns": "udp/5353", "mssql": "tcp/1433", "munin": "tcp/4949", "mysql": "tcp/3306",
	"ntp": "udp/123", "openvpn": "udp/1194", "ospf": "89", "ping": "icmp/echo-request icmpv6/echo-request", "pmg": "tcp/8006", "pop3": "tcp/110",
	"pop3s": "tcp/995", "postgresql": "tcp/5432", "rdp": "tcp/3389", "rndc": "tcp/953", "rsync": "tcp/873", "smb": "tcp/135,139,445 udp/135,137:139,445",
	"smtp": "tcp/25", "smtps": "tcp/465", "snmp": "tcp/161 udp/161:162", "squid": "tcp/3128", "ssh": "tcp/22", "submission": "tcp/587", "svn": "tcp/3690",
	"syslog": "tcp/514 udp/514", "telnet": "tcp/23", "trcrt": "udp/33434:33524 icmp/echo-request icmpv6/echo-request", "vnc": "tcp/5900:5999",
	"web": "tcp/80,443", "webcache": "tcp/8080", "webmin": "tcp/10000", "whois": "tcp/43", "neighbordiscovery": "",
}

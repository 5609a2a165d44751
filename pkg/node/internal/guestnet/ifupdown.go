package guestnet

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// ifupdown stands for all that read /etc/network/interfaces: also BusyBox's ifup, ifupdown-ng and ifupdown2. The stanzas of our
// interfaces become manual ones that keep the guest's commands, and run a script of ours first. That is in /dev, so that no copy of
// the root has the addresses.
type ifupdown struct{ passive }

const interfacesFile = "/etc/network/interfaces"

func upScript(link string) string { return "/dev/.vzcluster-" + link }

// sources lists the main file and those that it includes.
func (ifupdown) sources(f *files) []string {
	all := []string{interfacesFile}
	for i := 0; i < len(all) && len(all) < guestfs.MaxEntries; i++ {
		patterns := 0
		for line := range strings.Lines(f.Read(all[i])) {
			words := strings.Fields(line)
			if len(words) < 2 || !strings.HasPrefix(words[0], "source") {
				continue
			}
			for _, word := range words[1:] {
				if patterns++; patterns > 16 || word[0] == '#' {
					break
				}
				pattern := strings.Trim(word, `"'`)
				if !path.IsAbs(pattern) {
					pattern = path.Join(path.Dir(all[i]), pattern)
				}
				if words[0] != "source" {
					pattern += "/*"
				}
				for _, name := range f.Glob(pattern) {
					if len(all) < guestfs.MaxEntries && !slices.Contains(all, name) {
						all = append(all, name)
					}
				}
			}
		}
	}
	return all
}

// survey tells what the guest's own text says of an interface.
func (m ifupdown) survey(f *files, link string) (auto, inet, dhcp bool) {
	for _, name := range m.sources(f) {
		inside := false
		for line := range strings.Lines(original(f.Read(name))) {
			switch words := strings.Fields(line); {
			case len(words) < 2:
			case words[0] == "auto" || words[0] == "allow-auto":
				auto = auto || slices.Contains(words[1:], link)
			case words[0] == "iface":
				inside = words[1] == link && !slices.Contains(words, "inet6")
				inet, dhcp = inet || inside, dhcp || inside && slices.Contains(words, "dhcp")
			case inside && words[0] == "use":
				dhcp = dhcp || words[1] == "dhcp"
			}
		}
	}
	return auto, inet, dhcp
}

func (m ifupdown) readiness(f *files, p Plan, link string) readiness {
	if !f.Exists(interfacesFile) || !hasProgram(f, "ifup") || !hasProgram(f, "dhclient", "dhcpcd", "udhcpc") || p.Systemd && !unitEnabled(f, "networking") {
		return unable
	}
	if _, _, dhcp := m.survey(f, link); dhcp {
		return configured
	}
	return enabled
}

func (m ifupdown) configure(f *files, p Plan) (err error) {
	if !f.Exists(interfacesFile) {
		return nil
	}
	var additions string
	scripts := map[string]string{}
	for _, l := range p.Links {
		scripts[l.Name] = m.script(l)
		auto, inet, _ := m.survey(f, l.Name)
		if l.client && !auto {
			additions += "auto " + l.Name + "\n"
		}
		if l.client && !inet {
			additions += "iface " + l.Name + " inet dhcp\n" + upLine(l)
		}
	}
	for number := range cluster.MaxInterfaces {
		name := cluster.InterfaceName(number)
		err = errors.Join(err, f.Put(upScript(name), headed(scripts[name]), 0o644))
	}
	for _, name := range m.sources(f) {
		err = errors.Join(err, f.edit(name, func(text string) string {
			if text = editCommands(editStanzas(text, p.Links), p.Links); name == interfacesFile {
				text = appendBlock(text, additions)
			}
			return text
		}))
	}
	return err
}

// script gives an interface what it lacks. BusyBox's ip knows neither nodad nor, in some builds, noprefixroute.
func (ifupdown) script(l Link) string {
	if len(l.Addresses) == 0 {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "exec 2>/dev/null\nip link set %s up\n", l.Name)
	for _, a := range l.Addresses {
		add, flags := fmt.Sprintf("ip addr add %s dev %s", a, l.Name), ""
		if a.Addr().Is6() {
			flags = " nodad"
		}
		if l.Routed {
			flags += " noprefixroute"
		}
		if flags != "" {
			add += flags + " || " + add
		}
		b.WriteString(add + "\n")
	}
	for _, r := range l.Routes {
		add := fmt.Sprintf("ip route add %s via %s dev %s", r.To, r.Via, l.Name)
		fmt.Fprintf(&b, "%s onlink || %[1]s\n", add)
	}
	return b.String() + "exit 0\n"
}

func upLine(l Link) string {
	if len(l.Addresses) == 0 {
		return ""
	}
	return fmt.Sprintf("\tup test ! -e %s || sh %[1]s\n", upScript(l.Name))
}

// addressOptions are those of a stanza that ours replace.
var addressOptions = []string{"address", "netmask", "broadcast", "network", "gateway", "pointopoint", "point-to-point", "hwaddress", "use",
	"dns-nameserver", "dns-nameservers", "dns-search", "dns-domain"}

// editStanzas changes the methods of the links' stanzas, and disables the options that would give them other addresses.
func editStanzas(text string, links []Link) string {
	var out strings.Builder
	var ours, proxmox bool // the stanza is replaced; Proxmox has written these lines, which add routes
	var continued, off bool
	for line := range strings.Lines(text) {
		words, replacement := append(strings.Fields(line), "", "", ""), ""
		switch first := words[0]; {
		case continued:
		case first == "iface":
			replacement = stanzaFor(words, links)
			ours, off = replacement != "", replacement != ""
		case first == "auto" || first == "mapping" || strings.HasPrefix(first, "allow-") || strings.HasPrefix(first, "source"):
			ours, off = false, false
		case strings.HasPrefix(first, "#"):
			proxmox, off = strings.Contains(line, "BEGIN PVE") || proxmox && !strings.Contains(line, "END PVE"), false
		default:
			off = ours && first != "" && (proxmox || slices.Contains(addressOptions, first) && (first != "use" || words[1] == "dhcp"))
		}
		continued = !strings.HasPrefix(words[0], "#") && strings.HasSuffix(strings.TrimRight(line, "\r\n"), `\`)
		out.WriteString(block(replacement))
		if off {
			out.WriteString(disabled)
		}
		out.WriteString(line)
	}
	return out.String()
}

// stanzaFor returns what replaces the words of an iface line; empty if the stanza stays.
func stanzaFor(words []string, links []Link) string {
	i := slices.IndexFunc(links, func(l Link) bool { return l.Name == words[1] })
	if i < 0 {
		return ""
	}
	l, family, method := links[i], "inet", "manual"
	switch {
	case words[2] == "inet6" && len(l.Addresses) == 0, l.client && words[2] == "inet" && words[3] == "dhcp" && len(l.Addresses) == 0:
		return ""
	case words[2] == "inet6":
		family = "inet6"
	case l.client:
		method = "dhcp"
	}
	return fmt.Sprintf("iface %s %s %s\n%s", l.Name, family, method, upLine(l))
}

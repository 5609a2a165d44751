package guestnet

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
)

const (
	resolverConf = "/etc/resolv.conf"
	// resolvedConf lists the servers that systemd-resolved asks.
	resolvedConf = "/run/systemd/resolve/resolv.conf"
)

// resolved is systemd-resolved.
type resolved struct{ passive }

func (resolved) configure(f *files, p Plan) error {
	if !p.Systemd {
		return nil
	}
	text := joinedLine("DNS=", p.Servers) + joinedLine("Domains=", p.Search)
	if text != "" {
		text = "[Resolve]\n" + text
	}
	return f.Put("/run/systemd/resolved.conf.d/00-vzcluster.conf", headed(text), 0o644)
}

func (resolved) reload(f *files) string {
	if !f.Exists(resolvedConf) {
		return ""
	}
	return "systemctl try-restart systemd-resolved"
}

func joinedLine(lead string, words []string) string {
	if len(words) == 0 {
		return ""
	}
	return lead + strings.Join(words, " ") + "\n"
}

func serverLines(servers []string) (text string) {
	for _, s := range servers {
		text += "nameserver " + s + "\n"
	}
	return text
}

// resolvconf is Debian's program of that name, or openresolv.
type resolvconf struct{ passive }

const resolvconfParts = "/etc/resolvconf/resolv.conf.d/"

func (resolvconf) configure(f *files, p Plan) error {
	var variables string
	if len(p.Servers) > 0 {
		variables = "name_servers=" + quote(p.Servers...) + "\n"
	}
	if len(p.Search) > 0 {
		variables += "search_domains=" + quote(p.Search...) + "\n"
	}
	add := func(name, lines string) error {
		return f.edit(name, func(text string) string { return appendBlock(text, lines) })
	}
	return errors.Join(add(resolvconfParts+"head", serverLines(p.Servers)), add(resolvconfParts+"base", joinedLine("search ", p.Search)),
		add("/etc/resolvconf.conf", variables))
}

func (resolvconf) reload(f *files) string {
	if !f.Exists("/run/resolvconf") {
		return ""
	}
	return "resolvconf -u"
}

// resolverFile mends /etc/resolv.conf where no manager writes it: ours come first, and the guest's lines stay.
type resolverFile struct{ passive }

func (resolverFile) configure(f *files, p Plan) error {
	target, text := f.Link(resolverConf), f.Read(resolverConf)
	stub := strings.Contains(target, "systemd/resolv") || usesStub(text)
	switch {
	case stub && p.Systemd && unitEnabled(f, "systemd-resolved"):
		return nil
	case strings.Contains(target, "resolvconf/") && f.Exists(resolvconfParts+"head"):
		return nil
	case strings.Contains(target, "run/"): // what is there now will be gone or hidden
		text = ""
	}
	servers, search := resolverOf(text)
	var head string
	if !p.Inherited || servers == nil {
		head = serverLines(lacking(p.Servers, servers))
	}
	if missing := lacking(p.Search, search); missing != nil && (!p.InheritedSearch || servers == nil) { // the last such line counts
		if text != "" && !strings.HasSuffix(text, "\n") {
			text += "\n"
		}
		text += joinedLine("search ", append(missing, search...))
	} else if head == "" {
		return nil
	}
	return f.Rewrite(resolverConf, head+text)
}

// resolverOf reads resolv.conf(5).
func resolverOf(text string) (servers, search []string) {
	for line := range strings.Lines(text) {
		switch words := strings.Fields(line); {
		case len(words) < 2:
		case words[0] == "nameserver":
			servers = append(servers, words[1])
		case words[0] == "search" || words[0] == "domain":
			search = words[1:]
		}
	}
	return servers, search
}

func usesStub(text string) bool {
	servers, _ := resolverOf(text)
	return slices.Contains(servers, "127.0.0.53") || slices.Contains(servers, "127.0.0.54")
}

// lacking returns the addresses or domains that are wanted and not had, however they are spelled.
func lacking(want, have []string) (missing []string) {
	standard := func(s string) string {
		if ip, err := netip.ParseAddr(s); err == nil {
			return ip.WithZone("").String()
		}
		return strings.ToLower(strings.TrimSuffix(s, "."))
	}
	for _, w := range want {
		if !slices.ContainsFunc(have, func(h string) bool { return standard(h) == standard(w) }) {
			missing = append(missing, w)
		}
	}
	return missing
}

// MissingNames names the servers and search domains that are not in force in the running guest whose root directory is dir.
// While it is booting, a resolver that has yet to start is not held against it.
func MissingNames(dir string, owner uint32, servers, search []string, booting bool) (missing []string, err error) {
	err = within(dir, owner, func(f *files) error {
		text := f.Read(resolverConf)
		if booting && (usesStub(text) || f.Link(resolverConf) != "") {
			return nil
		}
		haveServers, haveSearch := resolverOf(text)
		if usesStub(text) {
			more, _ := resolverOf(f.Read(resolvedConf))
			haveServers = append(haveServers, more...)
		}
		for _, s := range lacking(servers, haveServers) {
			missing = append(missing, "name server "+s)
		}
		for _, s := range lacking(search, haveSearch) {
			missing = append(missing, "search domain "+s)
		}
		return nil
	})
	return missing, err
}

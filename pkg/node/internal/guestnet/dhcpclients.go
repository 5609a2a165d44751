package guestnet

import (
	"errors"
	"path"
	"slices"
	"strings"
)

// dhcpcd takes all interfaces when it runs as a service.
type dhcpcd struct{ passive }

func (dhcpcd) readiness(f *files, p Plan, link string) readiness {
	if hasProgram(f, "dhcpcd") && serviceEnabled(f, p, "dhcpcd", "dhcpcd@"+link, "dhcpcd-"+link) {
		return configured
	}
	return unable
}

func (dhcpcd) configure(f *files, p Plan) error {
	var lines string
	if fixed := p.fixed(); fixed != nil {
		lines = "denyinterfaces " + strings.Join(fixed, " ") + "\n"
	}
	if len(p.Servers) > 0 {
		lines += "nohook resolv.conf\n"
	}
	return f.edit("/etc/dhcpcd.conf", func(text string) string { return block(lines) + text }) // before any section
}

// scriptGuard returns shell code for the start of a DHCP client's script. It runs leave for an interface with fixed addresses, and puts
// our names into the variables that have those of the lease.
func scriptGuard(p Plan, leave string, servers, search []string) (code string) {
	if fixed := p.fixed(); fixed != nil {
		code = `case "$interface" in ` + strings.Join(fixed, "|") + ") " + leave + ";; esac\n"
	}
	set := func(variables, values []string) {
		for _, name := range variables {
			if len(values) > 0 {
				code += name + "=" + quote(values...) + "\n"
			}
		}
	}
	set(servers, p.Servers)
	set(search, p.Search)
	return code
}

// dhclient changes nothing itself, and its script reads hooks.
type dhclient struct{ passive }

func (dhclient) configure(f *files, p Plan) error {
	const hooks = "/etc/dhcp/dhclient-enter-hooks.d"
	if !f.Exists(hooks) {
		return nil
	}
	code := scriptGuard(p, "exit 0", []string{"new_domain_name_servers", "new_dhcp6_name_servers"}, []string{"new_domain_search"})
	return f.Put(hooks+"/00-vzcluster", headed(code), 0o644)
}

// udhcpc begins by having its script flush the interface, and would keep a boot script waiting for a lease. So the script ends it.
type udhcpc struct{ passive }

// scripts lists the default ones, and those that the usual boot files name.
func (udhcpc) scripts(f *files) []string {
	all := []string{"/etc/udhcpc/default.script", "/usr/share/udhcpc/default.script", "/etc/udhcpc.script"}
	for _, name := range f.Glob("/etc/inittab", "/etc/rc.local", "/etc/init.d/*", "/etc/local.d/*", "/etc/sv/*dhcp*/run", "/etc/systemd/system/*dhcp*.service") {
		for line := range strings.Lines(f.Peek(name)) {
			_, arguments, found := strings.Cut(line, "udhcpc ")
			if !found {
				continue
			}
			words := strings.Fields(strings.NewReplacer("--script=", "-s ", "--script", "-s", "-s/", "-s /", `"`, " ", "'", " ", ";", " ").Replace(arguments))
			if i := slices.Index(words, "-s"); i >= 0 && i+1 < len(words) && path.IsAbs(words[i+1]) && len(all) < 16 {
				all = append(all, words[i+1])
			}
		}
	}
	return all
}

func (m udhcpc) configure(f *files, p Plan) (err error) {
	code := scriptGuard(p, `grep -qs udhcpc /proc/$PPID/cmdline && kill $PPID; exit 0`, []string{"dns"}, []string{"search", "domain"})
	for _, name := range m.scripts(f) {
		if f.Peek(name) == "" { // it may be a large program
			continue
		}
		err = errors.Join(err, f.edit(name, func(text string) string {
			first, rest, ok := strings.Cut(text, "\n")
			if !ok || !strings.HasPrefix(first, "#!") || !strings.Contains(first, "sh") {
				return text
			}
			return first + "\n" + block(code) + rest
		}))
	}
	return err
}

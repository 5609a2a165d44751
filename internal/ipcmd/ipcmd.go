// Package ipcmd finds the commands of ip, route and ifconfig by which a guest's scripts add addresses and routes. Nothing is run or expanded.
package ipcmd

import (
	"net/netip"
	"path"
	"slices"
	"strings"
)

// Command adds an address or a route.
type Command struct {
	Route bool
	// To is the address, or the destination: of length 0 for a default route.
	To netip.Prefix
	// Via is not valid if the command does not spell out a gateway.
	Via           netip.Addr
	Metric, Table string
	// Exclusive says that it fails if the node has added a route to that destination.
	Exclusive bool

	verb int // where it is in the line
}

// Parse returns the commands in a line of a script, a unit or /etc/network/interfaces.
func Parse(line string) (all []Command) {
	words, starts := make([]string, 0, 16), make([]int, 0, 16)
	for start, i := 0, 0; i <= len(line); i++ {
		last := i == len(line) || line[i] == '#' && (i == 0 || line[i-1] <= ' ')
		ends := last || line[i] == ';' || line[i] == '&' || line[i] == '|'
		if !ends && line[i] > ' ' && line[i] != '"' && line[i] != '\'' && line[i] != '=' {
			continue
		}
		if start < i {
			words, starts = append(words, line[start:i]), append(starts, start)
		}
		if start = i + 1; !ends {
			continue
		}
		if c, verb, ok := read(words); ok {
			c.verb = starts[verb]
			all = append(all, c)
		}
		if words, starts = words[:0], starts[:0]; last {
			break
		}
	}
	return all
}

// read also returns the index of the verb.
func read(words []string) (c Command, verb int, ok bool) {
	verb = slices.IndexFunc(words, func(w string) bool { return w == "add" || w == "replace" || w == "change" || w == "append" })
	var address, ip, six bool
	for _, word := range words[:max(verb, 0)] {
		switch base := path.Base(word); {
		case base == "ip":
			ip = true
		case word == "-6", word == "inet6":
			six = true
		case base == "ifconfig", strings.HasPrefix("address", word):
			address, c.Route = true, false
		case base == "route", strings.HasPrefix("route", word):
			address, c.Route = false, true
		}
	}
	if !c.Route && (!address || words[verb] != "add") {
		return c, 0, false
	}
	anywhere := false
	for i := verb + 1; i < len(words); i++ {
		value := words[min(i+1, len(words)-1)]
		switch words[i] {
		case "via", "gw":
			c.Via, _ = netip.ParseAddr(value) // it may be a variable
		case "metric", "priority", "preference":
			c.Metric = value
		case "table":
			c.Table = value
		case "src", "from", "netmask":
		default:
			if !c.To.IsValid() && !anywhere {
				c.To, anywhere = prefix(words[i]), c.Route && words[i] == "default"
			}
			continue
		}
		i++
	}
	if anywhere {
		if c.To = netip.PrefixFrom(netip.IPv4Unspecified(), 0); six || c.Via.Is6() {
			c.To = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
		}
	}
	if c.Table == "main" || c.Table == "254" {
		c.Table = ""
	}
	usual := c.Metric == "" || c.Metric == "0" || c.Metric == "1024" && c.To.Addr().Is6()
	c.Exclusive = c.Route && ip && words[verb] == "add" && c.Table == "" && usual
	return c, verb, c.To.IsValid()
}

// prefix takes what has no length in bits for a single address.
func prefix(word string) netip.Prefix {
	if p, err := netip.ParsePrefix(word); err == nil {
		return p
	}
	word, _, _ = strings.Cut(word, "/")
	ip, _ := netip.ParseAddr(word) // the prefix is not valid then
	return netip.PrefixFrom(ip, ip.BitLen())
}

// Replacing returns a line in which those exclusive commands replace a route for which exists is true.
func Replacing(line string, exists func(Command) bool) string {
	var out strings.Builder
	done := 0
	for _, c := range Parse(line) {
		if c.Exclusive && exists(c) {
			out.WriteString(line[done:c.verb] + "replace")
			done = c.verb + len("add")
		}
	}
	return out.String() + line[done:]
}

// Whole tells whether a line is not continued from the one before it, or in the next.
func Whole(before, line string) bool {
	continues := func(line string) bool { return strings.HasSuffix(strings.TrimRight(line, "\r\n"), `\`) }
	return !continues(before) && !continues(line)
}

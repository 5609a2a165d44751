package cluster

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Bounds of a container's network parameters.
const (
	MaxInterfaces = 8               // eth0 to eth7
	MinRate       = 64_000          // bits per second
	MaxRate       = 400_000_000_000 // bits per second
	maxSearch     = 6               // what older resolvers read
)

// Interface is one network interface of a container.
type Interface struct {
	Name      string   `json:"name"`
	Network   string   `json:"network,omitempty"` // empty: the node's default bridge
	MAC       string   `json:"mac,omitempty"`     // empty: the leader chooses
	Addresses []string `json:"addresses,omitempty"`
}

// InterfaceName is the name of a container's interface with a number.
func InterfaceName(number int) string { return "eth" + strconv.Itoa(number) }

// InterfaceNumber is the inverse of [InterfaceName].
func InterfaceNumber(name string) (int, bool) {
	if len(name) != 4 || name[:3] != "eth" || name[3] < '0' || name[3] >= '0'+MaxInterfaces {
		return 0, false
	}
	return int(name[3] - '0'), true
}

// All returns eth0 and the further interfaces.
func (n Network) All() []Interface {
	return append([]Interface{{InterfaceName(0), n.Name, n.MAC, n.Addresses}}, n.Interfaces...)
}

// WithAll is the inverse of [Network.All].
func (n Network) WithAll(all []Interface) Network {
	n.Name, n.MAC, n.Addresses, n.Interfaces = all[0].Network, all[0].MAC, all[0].Addresses, append([]Interface(nil), all[1:]...)
	return n
}

// AllAddresses returns the addresses of all interfaces.
func (n Network) AllAddresses() []string {
	all := slices.Clip(n.Addresses)
	for _, i := range n.Interfaces {
		all = append(all, i.Addresses...)
	}
	return all
}

// Needs lists the networks that a node must have reported to run the container. [DefaultNetwork] stands for the parameters that an
// older agent would ignore.
func (n Network) Needs() (names []string) {
	if n.Name == "" && n.Rate == 0 && len(n.Search)+len(n.Interfaces) == 0 {
		return nil
	}
	for _, i := range n.All() {
		names = append(names, cmp.Or(i.Network, DefaultNetwork))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Clone returns a deep copy.
func (n Network) Clone() Network {
	n.Addresses, n.Nameserver, n.Search, n.Interfaces = slices.Clone(n.Addresses), slices.Clone(n.Nameserver), slices.Clone(n.Search), slices.Clone(n.Interfaces)
	n.Routes, n.SecurityGroups = slices.Clone(n.Routes), slices.Clone(n.SecurityGroups)
	for i := range n.Interfaces {
		n.Interfaces[i].Addresses = slices.Clone(n.Interfaces[i].Addresses)
	}
	return n
}

// ParseInterface reads NAME[,network=NETWORK][,ip=ADDRESS]...[,mac=MAC].
func ParseInterface(text string) (Interface, error) {
	const form = "for example eth1,network=back,ip=auto"
	parts := strings.Split(text, ",")
	f := Interface{Name: strings.TrimSpace(parts[0])}
	given := map[string]bool{}
	for _, part := range parts[1:] {
		key, value, _ := strings.Cut(strings.TrimSpace(part), "=")
		switch {
		case value == "" || given[key] && key != "ip":
			return f, &InvalidError{"netif", text, strconv.Quote(clip(key)) + " needs exactly one value", form}
		case key == "network" && value == DefaultNetwork:
		case key == "network":
			f.Network = value
		case key == "mac":
			f.MAC = value
			if mac, err := net.ParseMAC(value); err == nil {
				f.MAC = mac.String()
			}
		case key == "ip":
			a, err := ParseAddress(value)
			if err != nil {
				return f, err
			}
			f.Addresses = append(f.Addresses, a)
		default:
			return f, &InvalidError{"netif", text, strconv.Quote(clip(key)) + " is not network, ip or mac", form}
		}
		given[key] = true
	}
	return f, Network{Interfaces: []Interface{f}}.validateInterfaces()
}

// String is the inverse of [ParseInterface].
func (f Interface) String() string {
	text := f.Name + ",network=" + cmp.Or(f.Network, DefaultNetwork)
	for _, a := range f.Addresses {
		text += ",ip=" + a
	}
	if f.MAC != "" {
		text += ",mac=" + f.MAC
	}
	return text
}

// editInterfaces applies an edit whose Add has the text of interfaces, and whose Remove has names. An interface that is given
// again is replaced, and keeps its MAC address.
func editInterfaces(old []Interface, e ListEdit) ([]Interface, error) {
	list := slices.Clone(old)
	find := func(name string) int { return slices.IndexFunc(list, func(f Interface) bool { return f.Name == name }) }
	for _, name := range e.Remove {
		i := find(name)
		if i < 0 {
			return old, fmt.Errorf("cannot remove %s from %s: %w", clip(name), e.Field, ErrNotInList)
		}
		list = slices.Delete(list, i, i+1)
	}
	if e.Clear {
		list = nil
	}
	for _, text := range e.Add {
		f, err := ParseInterface(text)
		if err != nil {
			return old, err
		}
		if i := find(f.Name); i >= 0 {
			f.MAC = cmp.Or(f.MAC, list[i].MAC)
			list[i] = f
		} else {
			list = append(list, f)
		}
	}
	slices.SortFunc(list, func(a, b Interface) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

func (n Network) validateInterfaces() error {
	if n.Name != "" && n.Bridge != "" {
		return &InvalidError{"bridge", n.Bridge, "the container is in the network " + clip(n.Name), "give either --network or --bridge"}
	}
	if count := len(n.AllAddresses()); count > maxAddrs {
		return &InvalidError{"ipadd", strconv.Itoa(count), fmt.Sprintf("more than %d addresses", maxAddrs), "give fewer"}
	}
	names, macs, addresses := map[string]bool{}, map[string]bool{}, map[netip.Addr]bool{}
	for _, f := range n.All() {
		if _, ok := InterfaceNumber(f.Name); !ok || names[f.Name] {
			return &InvalidError{"netif", f.Name, "not a name for a further interface", "use each of eth1 to eth7 at most once; --network and --ipadd are for eth0"}
		}
		names[f.Name] = true
		if f.Network != "" && (!nameRE().MatchString(f.Network) || f.Network == DefaultNetwork) {
			return &InvalidError{"network", f.Network, "not the name of a network that was created", "'network list' shows them"}
		}
		if f.MAC != "" {
			mac, err := net.ParseMAC(f.MAC)
			if err != nil || len(mac) != 6 || mac[0]&1 == 1 {
				return &InvalidError{"mac", f.MAC, "not a unicast Ethernet address", "leave it out: the cluster chooses one"}
			}
			if macs[mac.String()] {
				return &InvalidError{"mac", f.MAC, "given twice", "leave it out: the cluster chooses one"}
			}
			macs[mac.String()] = true
		}
		for _, a := range f.Addresses {
			if _, err := ParseAddress(a); err != nil {
				return err
			}
			ip := AddrOf(a)
			if ip.IsValid() && addresses[ip] {
				return &InvalidError{"ipadd", a, "given twice", "give each address once"}
			}
			addresses[ip] = true
		}
		if err := f.validateDHCP(); err != nil {
			return err
		}
	}
	return nil
}

var domainRE = lazyRegexp(`^([a-zA-Z0-9_]([a-zA-Z0-9_-]{0,61}[a-zA-Z0-9])?(\.|$))+$`)

func checkSearch(_ Param, s *Spec) error {
	if len(s.Net.Search) > maxSearch {
		return &InvalidError{"searchdomain", strconv.Itoa(len(s.Net.Search)), fmt.Sprintf("more than %d", maxSearch), "give fewer"}
	}
	for _, d := range s.Net.Search {
		if len(d) > 253 || !domainRE().MatchString(d) {
			return &InvalidError{"searchdomain", d, "not a domain name", "for example example.com"}
		}
	}
	return nil
}

var rateUnits = []struct {
	name string
	bits uint64
}{{"gbit", 1e9}, {"mbit", 1e6}, {"kbit", 1e3}, {"bit", 1}}

var rateRE = lazyRegexp(`^([0-9]{1,12}(?:\.[0-9]{1,9})?) ?([kmg]?bit)(?:/s)?$`)

// ParseRate reads a rate such as 100mbit or 2.5Gbit/s, and returns bits per second. "none" and "0" are no limit.
func ParseRate(text string) (uint64, error) {
	s := strings.ToLower(strings.TrimSpace(text))
	if s == "none" || s == "0" {
		return 0, nil
	}
	if m := rateRE().FindStringSubmatch(s); m != nil {
		n, _ := strconv.ParseFloat(m[1], 64)
		for _, u := range rateUnits {
			if bits := n * float64(u.bits); u.name == m[2] && bits >= MinRate && bits <= MaxRate {
				return uint64(bits + 0.5), nil
			}
		}
	}
	return 0, &InvalidError{"rate", text, "not a rate from 64kbit to 400gbit", "give a unit, as in 100mbit, or none"}
}

// FormatRate is the inverse of [ParseRate], but no limit is empty.
func FormatRate(bits uint64) string {
	for _, u := range rateUnits {
		if bits > 0 && bits%u.bits == 0 {
			return strconv.FormatUint(bits/u.bits, 10) + u.name
		}
	}
	return ""
}

// WithoutMACs leaves the MAC address of every interface to the cluster.
func (n Network) WithoutMACs() Network {
	all := n.All()
	for i := range all {
		all[i].MAC = ""
	}
	return n.WithAll(all)
}

package foreign

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// NIC is a network interface of the original.
type NIC struct {
	Setting
	Name, MAC string
	Bridge    string // or whatever else it is attached to
	VLAN      int
	Addresses []string // as [cluster.ParseAddress] returns them
	Gateways  []string
	Rate      uint64 // bits per second
	Routes    []Route
	Learned   []Route // those that it gets again here without the node: by the kernel, a lease or the guest
	// Own is what the guest goes on to set by itself, and OwnAddresses are the addresses among that.
	Own          []Setting
	OwnAddresses []string
	Managed      []Setting // those of Own that the node hides once the interface has a fixed address

	filtered bool // by Proxmox's firewall
	running  *NIC
	leases   bool // by the guest's files
	claimed  []netip.Addr
}

// Claims tells whether the interface has an address only by the guest's word, and not by its configuration.
func (n NIC) Claims(address string) bool { return slices.Contains(n.claimed, cluster.AddrOf(address)) }

// fixedFor tells whether the interface has a fixed address of a destination's IP version.
func (n NIC) fixedFor(to netip.Prefix) bool {
	return slices.ContainsFunc(n.Addresses, func(a string) bool { return to.IsValid() && cluster.AddrOf(a).BitLen() == to.Addr().BitLen() })
}

// claim gives an interface an address that the guest has set by itself.
func (c *Container) claim(n *NIC, s Setting, address string) {
	n.Addresses, n.claimed = append(n.Addresses, address), append(n.claimed, cluster.AddrOf(address))
	c.Note(s, "the guest has set this address by itself; it becomes one of %s", n.Name)
}

// Link names what the interface is attached to: BRIDGE or BRIDGE.VLAN.
func (n NIC) Link() string {
	if n.VLAN == 0 {
		return n.Bridge
	}
	return n.Bridge + "." + strconv.Itoa(n.VLAN)
}

// ChooseNetwork returns the network here for an interface. first is the one that becomes eth0.
type ChooseNetwork func(n, first NIC) (string, error)

func (n *NIC) addAddress(v string) error {
	address, err := cluster.ParseAddress(v)
	if _, mask, _ := strings.Cut(v, "/"); err != nil && strings.Contains(mask, ".") {
		return errors.New("not a netmask")
	}
	if err != nil || cluster.IsAuto(address) {
		return errors.New("not an address such as 10.0.0.5/24")
	}
	if !slices.Contains(n.Addresses, address) {
		n.Addresses = append(n.Addresses, address)
	}
	return nil
}

func (n *NIC) addGateway(v string) error {
	ip, err := netip.ParseAddr(v)
	if err != nil {
		return errors.New("the gateway is not an address")
	}
	n.Gateways = append(n.Gateways, ip.String())
	return nil
}

func (n *NIC) setMAC(v string) error {
	mac, err := net.ParseMAC(v)
	if err != nil || len(mac) != 6 {
		return errors.New("not a MAC address")
	}
	n.MAC = mac.String()
	return nil
}

func (n *NIC) setVLAN(v string) (err error) {
	if n.VLAN, err = strconv.Atoi(v); err != nil || n.VLAN < 0 || n.VLAN > 4094 {
		return errors.New("not the number of a VLAN")
	}
	return nil
}

// nameInterfaces keeps the names that are valid here, and sorts eth0 to the front.
func (c *Container) nameInterfaces() {
	slices.SortStableFunc(c.NICs, func(a, b NIC) int { return strings.Compare(a.Name, b.Name) })
	has := func(name string) int { return slices.IndexFunc(c.NICs, func(n NIC) bool { return n.Name == name }) }
	for i := range c.NICs {
		n := &c.NICs[i]
		if _, valid := cluster.InterfaceNumber(n.Name); valid && has(n.Name) == i && has("eth0") >= 0 {
			continue
		}
		free := 0
		for has(cluster.InterfaceName(free)) >= 0 {
			free++
		}
		n.Name = cluster.InterfaceName(free)
		c.Note(n.Setting, "interfaces are eth0 to eth7; this one becomes %s", n.Name)
	}
	slices.SortStableFunc(c.NICs, func(a, b NIC) int { return strings.Compare(a.Name, b.Name) })
}

func (c *Container) addInterfaces(choose ChooseNetwork) error {
	if len(c.NICs) > cluster.MaxInterfaces {
		return c.NICs[cluster.MaxInterfaces].invalid(errors.New("a container has at most 8 interfaces"))
	}
	if len(c.NICs) == 0 {
		c.Note(Setting{Parameter: "network", Value: "none"}, "every container has an eth0; this one gets no address")
		return nil
	}
	c.nameInterfaces()
	var all []cluster.Interface
	for _, n := range c.NICs {
		network, err := choose(n, c.NICs[0])
		if err != nil {
			return err
		}
		all = append(all, cluster.Interface{Name: n.Name, Network: network, MAC: n.MAC, Addresses: n.Addresses})
		if n.MAC == "" {
			c.Note(n.Setting, "it has no fixed MAC address; the cluster chooses one")
		}
	}
	c.Spec.Net = c.Spec.Net.WithAll(all)
	if err := c.Spec.Net.Validate(); err != nil {
		return c.NICs[0].invalid(err)
	}
	first := c.NICs[0]
	c.addRoutes()
	if i := slices.IndexFunc(c.NICs, func(n NIC) bool { return n.Rate != first.Rate }); i >= 0 {
		c.Note(c.NICs[i].Setting, "--rate is one limit for all interfaces, and these have different ones; none is set")
	} else {
		c.set(first.Setting, func(s *cluster.Spec) { s.Net.Rate = first.Rate })
	}
	return nil
}

// Leases tells whether its configuration or the guest has it ask for an IPv4 address.
func (n NIC) Leases() bool { return n.leases || slices.Contains(n.Addresses, cluster.AddressDHCP) }

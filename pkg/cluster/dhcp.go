package cluster

import "slices"

// AddressDHCP, in the place of an address, leaves an interface to the guest's DHCP client. It is stored as it is, from [Format5] on.
const AddressDHCP = "dhcp"

// FlagDHCP names [AddressDHCP] among [Requirements.Parameters].
const FlagDHCP = "ipadd dhcp"

// DHCP tells whether the interface has [AddressDHCP].
func (f Interface) DHCP() bool { return slices.Contains(f.Addresses, AddressDHCP) }

// UsesDHCP tells whether any interface has [AddressDHCP].
func (n Network) UsesDHCP() bool { return slices.Contains(n.AllAddresses(), AddressDHCP) }

// StaticAddresses returns the addresses without [AddressDHCP].
func StaticAddresses(addresses []string) (static []string) {
	for _, a := range addresses {
		if a != AddressDHCP {
			static = append(static, a)
		}
	}
	return static
}

// validateDHCP refuses other IPv4 addresses beside a lease: most clients flush the interface.
func (f Interface) validateDHCP() error {
	static := StaticAddresses(f.Addresses)
	if len(f.Addresses)-len(static) > 1 {
		return &InvalidError{"ipadd", AddressDHCP, "given twice", "give it once"}
	}
	for _, a := range static {
		if f.DHCP() && (a == AddressAuto || a == AddressAuto4 || AddrOf(a).Is4()) {
			return &InvalidError{"ipadd", a, f.Name + " cannot have both dhcp and a fixed IPv4 address", "give only one of them; 'set --ipdel' removes the other"}
		}
	}
	return nil
}

// GuestNetwork is what an agent has found inside a running container. It is reported, and never stored.
type GuestNetwork struct {
	// Leases are the addresses that the guest has got for its interfaces with [AddressDHCP]. They are its own word.
	Leases []GuestAddress `json:"leases,omitempty"`
	// Disputed are those that the masters have taken out of Leases, since a host or another container has them too.
	Disputed []GuestAddress `json:"disputed,omitempty"`
	// Missing names what its parameters give it and it lacks, such as "address 10.0.0.5/24 on eth0".
	Missing []string `json:"missing,omitempty"`
}

// GuestAddress is an address of an interface, with its prefix length.
type GuestAddress struct {
	Interface string `json:"interface"`
	Address   string `json:"address"`
	Holder    string `json:"holder,omitempty"` // who else has a disputed one
}

// Addresses returns those of an interface with its leases in the place of [AddressDHCP], if it has any. g may be nil.
func (g *GuestNetwork) Addresses(f Interface) []string {
	var leased []string
	if g != nil && f.DHCP() {
		for _, l := range g.Leases {
			if l.Interface == f.Name {
				leased = append(leased, l.Address)
			}
		}
	}
	if leased == nil {
		return f.Addresses
	}
	return append(leased, StaticAddresses(f.Addresses)...)
}

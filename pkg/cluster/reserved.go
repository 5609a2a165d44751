package cluster

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// AddressSet is a set of IP and MAC addresses, sorted and separated by spaces. It is text so that records with one stay comparable.
type AddressSet string

// MaxHostAddresses bounds the [AddressSet] of one host.
const MaxHostAddresses = 128

// NewAddressSet returns the set of these addresses. What is neither a unicast IP address nor an Ethernet address is left out.
func NewAddressSet(addresses ...string) AddressSet {
	var all []string
	for _, a := range addresses {
		if ip, err := netip.ParseAddr(a); err == nil {
			if ip = ip.Unmap().WithZone(""); !ip.IsUnspecified() && !ip.IsMulticast() && !ip.IsLoopback() {
				all = append(all, ip.String())
			}
		} else if mac, err := net.ParseMAC(a); err == nil && len(mac) == 6 && mac[0]&1 == 0 && [6]byte(mac) != [6]byte{} {
			all = append(all, mac.String())
		}
	}
	slices.Sort(all)
	return AddressSet(strings.Join(slices.Compact(all), " "))
}

// List returns the addresses as text.
func (s AddressSet) List() []string { return strings.Fields(string(s)) }

// Has tells whether an address in its standard form is in the set.
func (s AddressSet) Has(address string) bool {
	return strings.Contains(string(s), address) && slices.Contains(s.List(), address)
}

// Bounded returns what the masters keep of a set that a host has reported.
func (s AddressSet) Bounded() AddressSet {
	all := s.List()
	return NewAddressSet(all[:min(len(all), MaxHostAddresses)]...)
}

// Reserved is what no guest may use, in any network. The leader sends it to every node.
type Reserved struct {
	Addresses AddressSet `json:"addresses,omitempty"` // of masters and nodes
	VLANs     []int      `json:"vlans,omitempty"`     // of created networks: a guest that tags its frames would be in one
	VNIs      []int      `json:"vnis,omitempty"`      // likewise
	// AntiSpoofing: containers outside created networks may use only their own addresses, too.
	AntiSpoofing bool `json:"anti_spoofing,omitempty"`
}

// SettingDefaultNetwork is the name of the setting that has AntiSpoofing. Since [Format5].
const SettingDefaultNetwork = "default-network"

// NetworkBridgePrefix and a network's ID name the bridge that an agent makes for it.
const NetworkBridgePrefix = "vzn"

// IsNetworkBridge tells whether a device is named as the bridge of a created network.
func IsNetworkBridge(device string) bool {
	id, ok := strings.CutPrefix(device, NetworkBridgePrefix)
	return ok && AllDigits(id)
}

// OwnsBridge tells whether a container that is a port of the bridge is in the network.
func (d NetworkDef) OwnsBridge(bridge string) bool {
	if d.Driver == DriverBridged && d.VLAN == 0 {
		return bridge != "" && bridge == d.Bridge
	}
	return bridge == NetworkBridgePrefix+strconv.FormatUint(d.ID, 10)
}

package hostfw

import (
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// DeviceOf describes a link.
func DeviceOf(l netlink.Link) Device {
	d := Device{Name: l.Attrs().Name, Index: l.Attrs().Index}
	filtered := func(sysctl string, option uint16) bool {
		all, err := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-" + sysctl)
		if err != nil || l.Type() != "bridge" { // br_netfilter is not loaded
			return false
		}
		own, _ := BridgeOption(d.Index, option)
		return string(all) == "1\n" || slices.Equal(own, []byte{1})
	}
	d.Filtered4, d.Filtered6 = filtered("iptables", unix.IFLA_BR_NF_CALL_IPTABLES), filtered("ip6tables", unix.IFLA_BR_NF_CALL_IP6TABLES)
	return d
}

// BridgeOption asks netlink, because /sys may belong to another network namespace.
func BridgeOption(index int, option uint16) ([]byte, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_ACK)
	msg := nl.NewIfInfomsg(unix.AF_UNSPEC)
	msg.Index = int32(index)
	req.AddData(msg)
	replies, err := req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
	if err != nil || len(replies) == 0 {
		return nil, err
	}
	value := replies[0][unix.SizeofIfInfomsg:]
	for _, nested := range []uint16{unix.IFLA_LINKINFO, unix.IFLA_INFO_DATA, option} {
		attrs, err := nl.ParseRouteAttr(value)
		if err != nil {
			return nil, err
		}
		value = nil
		for _, a := range attrs {
			if a.Attr.Type&nl.NLA_TYPE_MASK == nested {
				value = a.Value
			}
		}
	}
	return value, nil
}

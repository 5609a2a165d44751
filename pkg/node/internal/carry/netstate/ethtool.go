package netstate

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

const (
	ethtool = "ethtool"
	// ethtoolHeader is the attribute of each message that names the device.
	ethtoolHeader = 1
)

// notSettings are the commands that list names, counters and the carrier, and the offloads, which [Devices] carries.
var notSettings = []byte{unix.ETHTOOL_MSG_STRSET_GET, unix.ETHTOOL_MSG_LINKSTATE_GET, unix.ETHTOOL_MSG_STATS_GET, unix.ETHTOOL_MSG_FEATURES_GET}

func ethtoolSetting(command byte) string {
	known := map[byte]string{
		unix.ETHTOOL_MSG_LINKINFO_GET: "port", unix.ETHTOOL_MSG_LINKMODES_GET: "speed", unix.ETHTOOL_MSG_DEBUG_GET: "message level",
		unix.ETHTOOL_MSG_CHANNELS_GET: "channels", unix.ETHTOOL_MSG_COALESCE_GET: "coalescing",
	}
	if name, ok := known[command]; ok {
		return "the ethtool " + name
	}
	return fmt.Sprintf("the ethtool setting %d", command)
}

// askEthtool returns the answers by device.
func askEthtool(g *carry.Guest, f family, command byte) (map[string]nlmsg.Attrs, error) {
	if !slices.Contains(f.dumps, command) {
		return nil, nil
	}
	all, err := request{protocol: unix.NETLINK_GENERIC, Message: nlmsg.Message{Type: f.id, Flags: unix.NLM_F_DUMP, Header: f.header(command)}}.ask(g)
	answers := map[string]nlmsg.Attrs{}
	for _, m := range all {
		name := m.Attrs.Get(ethtoolHeader).Text(unix.ETHTOOL_A_HEADER_DEV_NAME)
		answers[name] = append(answers[name], m.Attrs.Without(ethtoolHeader)...)
	}
	if err == errUnanswered {
		err = nil
	}
	return answers, err
}

// readOffloads returns the sets of them by device.
func readOffloads(g *carry.Guest) (map[string]nlmsg.Attrs, error) {
	all, err := families(g)
	if err != nil {
		return nil, err
	}
	return askEthtool(g, named(all, ethtool), unix.ETHTOOL_MSG_FEATURES_GET)
}

// bitNames lists the bits that are set. Their numbers differ between kernels.
func bitNames(set nlmsg.Attrs) (names []string) {
	for bit := range set.Get(unix.ETHTOOL_A_BITSET_BITS).All {
		names = append(names, bit.Value.Text(unix.ETHTOOL_A_BITSET_BIT_NAME))
	}
	return names
}

func setOffloads(g *carry.Guest, name string, on, off []string) error {
	var none, bits nlmsg.Attrs
	for i, offload := range slices.Concat(on, off) {
		bit := none.AddText(unix.ETHTOOL_A_BITSET_BIT_NAME, offload)
		if i < len(on) {
			bit = bit.Add(unix.ETHTOOL_A_BITSET_BIT_VALUE, nil)
		}
		bits = bits.Nest(unix.ETHTOOL_A_BITSET_BITS_BIT, bit)
	}
	all, err := families(g)
	if err != nil {
		return err
	}
	c, err := g.Netlink(unix.NETLINK_GENERIC)
	if err != nil {
		return err
	}
	f := named(all, ethtool)
	if f.id == 0 {
		return unix.EOPNOTSUPP
	}
	return c.Do(nlmsg.Message{Type: f.id, Header: f.header(unix.ETHTOOL_MSG_FEATURES_SET), Attrs: none.
		Nest(ethtoolHeader, none.AddText(unix.ETHTOOL_A_HEADER_DEV_NAME, name)).
		Nest(unix.ETHTOOL_A_FEATURES_WANTED, none.Nest(unix.ETHTOOL_A_BITSET_BITS, bits))})
}

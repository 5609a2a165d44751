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

// askEthtool returns the answers by device. Their sets of bits have no names: with them, an answer can be larger than [nlmsg.SureSize].
func askEthtool(g *carry.Guest, f family, command byte) (map[string]nlmsg.Attrs, error) {
	if !slices.Contains(f.dumps, command) {
		return nil, nil
	}
	var none nlmsg.Attrs
	compact := none.Nest(ethtoolHeader, none.AddUint32(unix.ETHTOOL_A_HEADER_FLAGS, unix.ETHTOOL_FLAG_COMPACT_BITSETS))
	all, err := request{protocol: unix.NETLINK_GENERIC, Message: nlmsg.Message{Type: f.id, Flags: unix.NLM_F_DUMP, Header: f.header(command), Attrs: compact}}.ask(g)
	answers := map[string]nlmsg.Attrs{}
	for _, m := range all {
		name := m.Attrs.Get(ethtoolHeader).Text(unix.ETHTOOL_A_HEADER_DEV_NAME)
		answers[name] = append(answers[name], m.Attrs.Without(ethtoolHeader)...)
	}
	return answers, err
}

// offloads are those of one device, by name: their numbers differ between kernels.
type offloads struct{ wanted, active []string }

// readOffloads returns them by device.
func readOffloads(g *carry.Guest) (map[string]offloads, error) {
	all, err := families(g)
	if err != nil {
		return nil, err
	}
	f := named(all, ethtool)
	answers, err := askEthtool(g, f, unix.ETHTOOL_MSG_FEATURES_GET)
	var names []string
	if err == nil && len(answers) > 0 {
		names, err = offloadNames(g, f)
	}
	if err != nil {
		return nil, fmt.Errorf("read the offloads: %w", err)
	}
	found := map[string]offloads{}
	for device, a := range answers {
		found[device] = offloads{bitNames(a.Get(unix.ETHTOOL_A_FEATURES_WANTED), names), bitNames(a.Get(unix.ETHTOOL_A_FEATURES_ACTIVE), names)}
	}
	return found, nil
}

// offloadNames returns them in the order of their numbers.
func offloadNames(g *carry.Guest, f family) ([]string, error) {
	const featureStrings = 4 // ETH_SS_FEATURES
	type key struct{}
	return carry.Keep(g, key{}, func() (names []string, err error) {
		var none nlmsg.Attrs
		all, err := request{protocol: unix.NETLINK_GENERIC, Message: nlmsg.Message{Type: f.id, Header: f.header(unix.ETHTOOL_MSG_STRSET_GET), Attrs: none.
			Nest(ethtoolHeader, nil).
			Nest(unix.ETHTOOL_A_STRSET_STRINGSETS, none.Nest(unix.ETHTOOL_A_STRINGSETS_STRINGSET, none.AddUint32(unix.ETHTOOL_A_STRINGSET_ID, featureStrings)))}}.ask(g)
		for _, m := range all {
			for s := range m.Attrs.Get(unix.ETHTOOL_A_STRSET_STRINGSETS).Get(unix.ETHTOOL_A_STRINGSETS_STRINGSET).Get(unix.ETHTOOL_A_STRINGSET_STRINGS).All {
				names = append(names, s.Value.Text(unix.ETHTOOL_A_STRING_VALUE))
			}
		}
		if err == nil && len(names) == 0 {
			err = errUnanswered
		}
		return names, err
	})
}

// bitNames lists the bits that are set.
func bitNames(set nlmsg.Attrs, names []string) (found []string) {
	words := set.Get(unix.ETHTOOL_A_BITSET_VALUE)
	for bit, name := range names[:min(len(names), len(words)/4*32)] {
		if native.Uint32(words[bit/32*4:])>>(bit%32)&1 != 0 {
			found = append(found, name)
		}
	}
	return found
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

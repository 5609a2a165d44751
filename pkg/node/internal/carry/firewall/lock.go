package firewall

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

const (
	lockTable = "vzcluster-migration"
	// PassMark on a packet takes it through [LockTCP]. It is the mark of the packets with which CRIU restores sockets.
	PassMark = 0xC114
)

// LockTCP drops the container's incoming TCP packets until unlock is called, the guest is closed, or the agent dies.
func LockTCP(g *carry.Guest) (unlock func() error, err error) {
	c, err := g.Netlink(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, err
	}
	const drop = 0
	rule := slices.Concat(
		matchMeta(unix.NFT_META_MARK, unix.NFT_CMP_NEQ, binary.NativeEndian.AppendUint32(nil, PassMark)),
		expression("immediate", none.AddBE32(unix.NFTA_IMMEDIATE_DREG, unix.NFT_REG_VERDICT).
			Nest(unix.NFTA_IMMEDIATE_DATA, none.Nest(unix.NFTA_DATA_VERDICT, none.AddBE32(unix.NFTA_VERDICT_CODE, drop)))))
	t := ownedTable(lockTable)
	batch := append([]nlmsg.Message{t.create()}, t.firstForTCP("in", unix.NF_INET_PRE_ROUTING, rule)...)
	if tracking(g) { // packets that never reach the peer must not change the tracked state, nor be translated
		batch = append(batch, t.firstForTCP("out", unix.NF_INET_LOCAL_OUT, slices.Concat(exceptSynAck(), expression("notrack", nil)))...)
	}
	err = commit(c, batch...)
	if err != nil {
		return nil, fmt.Errorf("lock TCP with nftables: %w", err)
	}
	return func() error { return commit(c, t.message(unix.NFT_MSG_DELTABLE, 0, t.Attrs)) }, nil
}

// exceptSynAck spares a SYN-ACK that is sent again, which changes no tracked state. If one of the container's rules dropped it for being
// untracked, the kernel would give up its half-open connection.
func exceptSynAck() nlmsg.Attrs {
	const flagsAt, synAck = 13, 0x12
	value := func(b byte) nlmsg.Attrs { return none.Add(unix.NFTA_DATA_VALUE, []byte{b}) }
	return slices.Concat(
		expression("payload", none.AddBE32(unix.NFTA_PAYLOAD_DREG, unix.NFT_REG_1).AddBE32(unix.NFTA_PAYLOAD_BASE, unix.NFT_PAYLOAD_TRANSPORT_HEADER).
			AddBE32(unix.NFTA_PAYLOAD_OFFSET, flagsAt).AddBE32(unix.NFTA_PAYLOAD_LEN, 1)),
		expression("bitwise", none.AddBE32(unix.NFTA_BITWISE_SREG, unix.NFT_REG_1).AddBE32(unix.NFTA_BITWISE_DREG, unix.NFT_REG_1).
			AddBE32(unix.NFTA_BITWISE_LEN, 1).Nest(unix.NFTA_BITWISE_MASK, value(synAck)).Nest(unix.NFTA_BITWISE_XOR, value(0))),
		compare(unix.NFT_CMP_NEQ, []byte{synAck}))
}

func compare(op uint32, value []byte) nlmsg.Attrs {
	return expression("cmp", none.AddBE32(unix.NFTA_CMP_SREG, unix.NFT_REG_1).AddBE32(unix.NFTA_CMP_OP, op).
		Nest(unix.NFTA_CMP_DATA, none.Add(unix.NFTA_DATA_VALUE, value)))
}

func matchMeta(key, op uint32, value []byte) nlmsg.Attrs {
	return slices.Concat(expression("meta", none.AddBE32(unix.NFTA_META_KEY, key).AddBE32(unix.NFTA_META_DREG, unix.NFT_REG_1)), compare(op, value))
}

// owned is a table of the agent's. It goes with the socket that has created it.
type owned struct{ table }

func ownedTable(name string) owned {
	return owned{table{Family: unix.NFPROTO_INET, Attrs: none.AddText(attrTable, name)}}
}

func (t owned) create() nlmsg.Message {
	return t.message(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, t.Attrs.AddBE32(unix.NFTA_TABLE_FLAGS, tableOwned))
}

// firstForTCP creates a chain with one rule, which TCP packets meet before the container's own.
func (t owned) firstForTCP(name string, hook uint32, rule nlmsg.Attrs) []nlmsg.Message {
	const firstPriority = math.MaxInt32 + 2
	at := none.AddBE32(unix.NFTA_HOOK_HOOKNUM, hook).AddBE32(unix.NFTA_HOOK_PRIORITY, firstPriority)
	rule = slices.Concat(matchMeta(unix.NFT_META_L4PROTO, unix.NFT_CMP_EQ, []byte{unix.IPPROTO_TCP}), rule)
	return []nlmsg.Message{
		t.message(unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE, t.Attrs.AddText(unix.NFTA_CHAIN_NAME, name).Nest(unix.NFTA_CHAIN_HOOK, at)),
		t.message(unix.NFT_MSG_NEWRULE, unix.NLM_F_CREATE, t.Attrs.AddText(unix.NFTA_RULE_CHAIN, name).Nest(unix.NFTA_RULE_EXPRESSIONS, rule)),
	}
}

package firewall

import (
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

func expression(name string, data nlmsg.Attrs) nlmsg.Attrs {
	return none.Nest(unix.NFTA_LIST_ELEM, none.AddText(unix.NFTA_EXPR_NAME, name).Nest(unix.NFTA_EXPR_DATA, data))
}

// ruleRequest turns a dumped rule into the request that creates it.
func ruleRequest(rule nlmsg.Attrs) nlmsg.Attrs {
	out := rule.Only(attrTable, unix.NFTA_RULE_CHAIN, unix.NFTA_RULE_USERDATA)
	var list nlmsg.Attrs
	afterProtocol := false
	for e := range rule.Get(unix.NFTA_RULE_EXPRESSIONS).All {
		name, data := e.Value.Text(unix.NFTA_EXPR_NAME), e.Value.Get(unix.NFTA_EXPR_DATA)
		// The extensions of iptables-nft check the rule's protocol, which a dump has only in this form.
		if afterProtocol && name == "cmp" && data.BigEndian(unix.NFTA_CMP_OP) == unix.NFT_CMP_EQ {
			protocol := uint32(data.Get(unix.NFTA_CMP_DATA).BigEndian(unix.NFTA_DATA_VALUE))
			if value := data.Get(unix.NFTA_CMP_DATA).Get(unix.NFTA_DATA_VALUE); len(value) == 2 { // ebtables leaves it in network byte order
				protocol = uint32(native.Uint16(value))
			}
			out = out.Nest(unix.NFTA_RULE_COMPAT, none.AddBE32(unix.NFTA_RULE_COMPAT_PROTO, protocol).AddBE32(unix.NFTA_RULE_COMPAT_FLAGS, 0))
		}
		afterProtocol = loadsProtocol(name, data)
		list = append(list, expression(name, expressionRequest(name, data))...)
	}
	return out.Nest(unix.NFTA_RULE_EXPRESSIONS, list)
}

func loadsProtocol(name string, data nlmsg.Attrs) bool {
	const ipv4ProtocolAt, etherTypeAt = 9, 12
	loads := func(base, offset, length uint64) bool {
		return name == "payload" && data.BigEndian(unix.NFTA_PAYLOAD_BASE) == base &&
			data.BigEndian(unix.NFTA_PAYLOAD_OFFSET) == offset && data.BigEndian(unix.NFTA_PAYLOAD_LEN) == length
	}
	return name == "meta" && data.BigEndian(unix.NFTA_META_KEY) == unix.NFT_META_L4PROTO ||
		loads(unix.NFT_PAYLOAD_NETWORK_HEADER, ipv4ProtocolAt, 1) || loads(unix.NFT_PAYLOAD_LL_HEADER, etherTypeAt, 2)
}

// expressionRequest removes what the kernel dumps and does not accept.
func expressionRequest(name string, data nlmsg.Attrs) nlmsg.Attrs {
	const osfFlags = 3
	switch {
	case name == "dynset" && data.BigEndian(unix.NFTA_DYNSET_TIMEOUT) == 0:
		return data.Without(unix.NFTA_DYNSET_TIMEOUT)
	case name == "exthdr" && data.Get(unix.NFTA_EXTHDR_SREG) != nil:
		return data.Without(unix.NFTA_EXTHDR_FLAGS)
	case name == "osf" && data.BigEndian(osfFlags) == 0:
		return data.Without(osfFlags)
	case name == "quota":
		return data.Without(unix.NFTA_QUOTA_FLAGS).AddBE32(unix.NFTA_QUOTA_FLAGS, uint32(data.BigEndian(unix.NFTA_QUOTA_FLAGS))&^unix.NFT_QUOTA_F_DEPLETED)
	}
	return data
}

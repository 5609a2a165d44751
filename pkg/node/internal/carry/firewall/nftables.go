package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// From linux/netfilter/nf_tables.h.
const (
	attrTable     = 1 // the table's name, in every message
	tableUserdata = 6
	tableOwned    = 2
	chainFlags    = 10
	chainBinding  = 4
)

// objectKinds has, by the command that creates an object, the attribute with its handle and those that only dumps have.
var objectKinds = map[uint16]struct {
	handle   uint16
	dumpOnly []uint16
}{
	unix.NFT_MSG_NEWCHAIN:     {unix.NFTA_CHAIN_HANDLE, []uint16{unix.NFTA_CHAIN_USE}},
	unix.NFT_MSG_NEWSET:       {16, []uint16{19, 20}}, // NFTA_SET_HANDLE; _TYPE, _COUNT
	unix.NFT_MSG_NEWOBJ:       {6, []uint16{unix.NFTA_OBJ_USE}},
	unix.NFT_MSG_NEWFLOWTABLE: {5, []uint16{4}}, // NFTA_FLOWTABLE_HANDLE; _USE
}

// maxHandle is the highest handle up to which a table keeps its handles. That takes quadratic time.
const maxHandle = 5000

type table struct {
	Family   byte
	Attrs    nlmsg.Attrs
	Objects  []object
	Elements []nlmsg.Attrs
	Rules    []object // chain by chain, in order
}

type object struct {
	Command uint16
	Handle  uint64
	Attrs   nlmsg.Attrs
}

func (t *table) name() string { return t.Attrs.Text(attrTable) }

func (t *table) message(command, flags uint16, attrs nlmsg.Attrs) nlmsg.Message {
	return message(unix.NFNL_SUBSYS_NFTABLES, command, t.Family, flags, attrs)
}

func readTables(g *carry.Guest) (all []table, err error) {
	tables, err := dump(g, new(table).message(unix.NFT_MSG_GETTABLE, 0, nil))
	for _, m := range tables {
		t := table{Family: m.Header[0], Attrs: m.Attrs.Only(attrTable, unix.NFTA_TABLE_FLAGS, tableUserdata)}
		if t.Attrs.BigEndian(unix.NFTA_TABLE_FLAGS)&tableOwned != 0 {
			if t.name() == lockTable || t.name() == watchTable {
				continue
			}
			return nil, fmt.Errorf("nftables table %q is owned by a process", t.name())
		}
		if err := t.read(g); err != nil {
			return nil, fmt.Errorf("nftables table %q: %w", t.name(), err)
		}
		all = append(all, t)
	}
	return all, err
}

// list dumps what a command creates.
func (t *table) list(g *carry.Guest, command uint16, filter nlmsg.Attrs) ([]nlmsg.Message, error) {
	all, err := dump(g, t.message(command+1, 0, filter.AddText(attrTable, t.name())))
	return slices.DeleteFunc(all, func(m nlmsg.Message) bool { return m.Attrs.Text(attrTable) != t.name() }), err
}

func (t *table) readOnce(g *carry.Guest) error {
	self, err := t.list(g, unix.NFT_MSG_NEWTABLE, nil)
	if err != nil || len(self) == 0 {
		return err
	}
	var incomplete error
	chainUses := map[string]uint64{}
	for command, k := range objectKinds {
		all, err := t.list(g, command, nil)
		if err != nil {
			return err
		}
		for _, m := range all {
			o := object{command, m.Attrs.BigEndian(k.handle), m.Attrs.Without(k.handle).Without(k.dumpOnly...)}
			if command == unix.NFT_MSG_NEWOBJ && o.Attrs.BigEndian(unix.NFTA_OBJ_TYPE) == unix.NFT_OBJECT_QUOTA {
				o.Attrs = o.Attrs.Without(unix.NFTA_OBJ_DATA).Nest(unix.NFTA_OBJ_DATA, expressionRequest("quota", o.Attrs.Get(unix.NFTA_OBJ_DATA)))
			}
			if command == unix.NFT_MSG_NEWCHAIN {
				chainUses[m.Attrs.Text(unix.NFTA_CHAIN_NAME)] = m.Attrs.BigEndian(unix.NFTA_CHAIN_USE)
			}
			if command == unix.NFT_MSG_NEWSET {
				o.Attrs = o.Attrs.AddBE32(unix.NFTA_SET_ID, uint32(o.Handle))
				if err := t.readElements(g, m.Attrs); errors.Is(err, errIncomplete) {
					incomplete = err
				} else if err != nil {
					return err
				}
			}
			t.Objects = append(t.Objects, o)
		}
	}
	rules, err := t.list(g, unix.NFT_MSG_NEWRULE, nil)
	for _, m := range rules {
		t.Rules = append(t.Rules, object{unix.NFT_MSG_NEWRULE, m.Attrs.BigEndian(unix.NFTA_RULE_HANDLE), ruleRequest(m.Attrs)})
	}
	return cmp.Or(err, incomplete, t.checkCounts(self[0].Attrs.BigEndian(unix.NFTA_TABLE_USE), chainUses))
}

func (t *table) readElements(g *carry.Guest, of nlmsg.Attrs) error {
	set := none.AddText(unix.NFTA_SET_ELEM_LIST_SET, of.Text(unix.NFTA_SET_NAME))
	elements, err := t.allElements(g, set)
	elements = elementRequests(of, elements)
	var chunk nlmsg.Attrs
	for i, e := range elements {
		if chunk = append(chunk, e.Raw...); i+1 == len(elements) || len(chunk) > 32<<10 && !isEnd(elements[i+1]) {
			t.Elements = append(t.Elements, set.AddText(attrTable, t.name()).Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, chunk))
			chunk = nil
		}
	}
	return err
}

// load creates the table in one transaction. Programs delete rules by handle, and the kernel numbers handles consecutively: so
// everything is created in that order, with empty rules that are replaced once all that they refer to exists.
func (t *table) load(c *nlmsg.Conn) error {
	batch := []nlmsg.Message{t.message(unix.NFT_MSG_NEWTABLE, unix.NLM_F_CREATE, t.Attrs)}
	add := func(command, flags uint16, attrs nlmsg.Attrs) {
		batch = append(batch, t.message(command, flags, attrs))
	}
	anonymous, named := t.splitRules()
	objects := slices.Clone(t.Objects)
	keepHandles := !slices.ContainsFunc(slices.Concat(t.Objects, t.Rules), func(o object) bool { return o.Handle > maxHandle })
	if keepHandles {
		objects = append(objects, placeholders(named)...)
	}
	slices.SortFunc(objects, func(a, b object) int { return cmp.Compare(a.Handle, b.Handle) })
	var last uint64
	for _, o := range objects {
		for last++; keepHandles && last < o.Handle; last++ {
			gap := t.Attrs.Only(attrTable).AddText(unix.NFTA_CHAIN_NAME, fmt.Sprint("vzcluster-gap-", last))
			add(unix.NFT_MSG_NEWCHAIN, unix.NLM_F_CREATE, gap)
			add(unix.NFT_MSG_DELCHAIN, 0, gap)
		}
		flags := uint16(unix.NLM_F_CREATE)
		if o.Command == unix.NFT_MSG_NEWRULE && o.Attrs.Get(unix.NFTA_RULE_POSITION) == nil {
			flags |= unix.NLM_F_APPEND
		}
		add(o.Command, flags, o.Attrs)
	}
	for _, e := range t.Elements {
		add(unix.NFT_MSG_NEWSETELEM, unix.NLM_F_CREATE, e)
	}
	for i, r := range slices.Concat(anonymous, named) {
		if keepHandles && i >= len(anonymous) {
			add(r.Command, unix.NLM_F_REPLACE, r.Attrs.AddBE64(unix.NFTA_RULE_HANDLE, r.Handle))
		} else {
			add(r.Command, unix.NLM_F_CREATE|unix.NLM_F_APPEND, r.Attrs)
		}
	}
	return commit(c, batch...)
}

// placeholders returns an empty rule for each one, positioned before the nearest later rule of its chain that is older.
func placeholders(rules []object) (empty []object) {
	later := map[string][]uint64{}
	for _, r := range slices.Backward(rules) {
		chain := r.Attrs.Text(unix.NFTA_RULE_CHAIN)
		older, _ := slices.BinarySearch(later[chain], r.Handle)
		if r.Attrs = r.Attrs.Only(attrTable, unix.NFTA_RULE_CHAIN); older > 0 {
			r.Attrs = r.Attrs.AddBE64(unix.NFTA_RULE_POSITION, later[chain][older-1])
		}
		later[chain] = append(later[chain][:older], r.Handle)
		empty = append(empty, r)
	}
	return empty
}

// splitRules separates the rules of anonymous chains, innermost first. These cannot be replaced, and must exist before a rule
// jumps to their chain.
func (t *table) splitRules() (anonymous, named []object) {
	rank := map[string]uint64{}
	for _, o := range t.Objects {
		if o.Command == unix.NFT_MSG_NEWCHAIN && o.Attrs.BigEndian(chainFlags)&chainBinding != 0 {
			rank[o.Attrs.Text(unix.NFTA_CHAIN_NAME)] = o.Handle
		}
	}
	rankOf := func(r object) uint64 { return rank[r.Attrs.Text(unix.NFTA_RULE_CHAIN)] }
	for _, r := range t.Rules {
		if rankOf(r) > 0 {
			anonymous = append(anonymous, r)
		} else {
			named = append(named, r)
		}
	}
	slices.SortStableFunc(anonymous, func(a, b object) int { return cmp.Compare(rankOf(b), rankOf(a)) })
	return anonymous, named
}

func commit(c *nlmsg.Conn, batch ...nlmsg.Message) error {
	edge := func(typ uint16) []nlmsg.Message {
		return []nlmsg.Message{{Type: typ, Header: []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES}}}
	}
	return c.Do(slices.Concat(edge(unix.NFNL_MSG_BATCH_BEGIN), batch, edge(unix.NFNL_MSG_BATCH_END))...)
}

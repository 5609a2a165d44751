package firewall

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// Expiring describes an address in a list of `recent` that may be gone by the time that it is saved.
const Expiring = "expiring"

// Describe tells an audit what the rules consist of, and who is in their lists.
func Describe(g *carry.Guest, record func(subject, field, value string)) error {
	rules, err := readRules(g)
	if err != nil {
		return err
	}
	describe := func(name string, part Unit) {
		var names []string
		for x := range part.extensions {
			names = append(names, x.name)
		}
		slices.Sort(names) // anonymous chains come in another order
		record(name, "rules", strings.Join(names, " "))
	}
	for _, t := range rules.Tables {
		describe(fmt.Sprintf("nftables table %s of family %d", t.name(), t.Family), Unit{Tables: []table{t}})
	}
	for _, t := range rules.Legacy {
		describe(t.Family+" table "+t.name(), Unit{Legacy: []legacyTable{t}})
	}
	lists, err := readRecent(g)
	for name, list := range lists {
		record("recent list "+name, "name", name)
		for _, s := range list {
			state := "listed"
			if s.left < time.Minute {
				state = Expiring
			}
			record("recent list "+name, "recent/:"+s.Address.String(), state)
		}
	}
	return err
}

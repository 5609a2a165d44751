package session

import (
	"bytes"
	"context"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/store"
)

// follow wakes who is concerned after each change of the records.
func (h *Hub) follow(ctx context.Context) error {
	var reserved []byte
	var paths []string
	var groups store.Rev
	for old := (&store.State{}); ; {
		st, err := h.store.Wait(ctx, old.Rev())
		if err != nil {
			return err
		}
		was, asked, sent := reserved, paths, groups
		paths, groups = h.paths.of(st), h.policies.lastChange(st)
		if reserved, err = h.reserved.of(st); err != nil {
			return err
		}
		if templates, gone := st.Templates().Since(old.Templates()); len(templates)+len(gone) > 0 || networksChanged(old, st) || !bytes.Equal(was, reserved) || !slices.Equal(asked, paths) || sent != groups {
			h.Registry.pokeAll()
		} else {
			h.Registry.poke(renamed(old, st, rerouted(old, st, concerned(old, st))))
		}
		old = st
		h.Registry.bump()
	}
}

// concerned lists the nodes whose containers or migrations are not the same in two states.
func concerned(old, st *store.State) map[string]bool {
	nodes := map[string]bool{}
	containers, gone := st.Containers().Since(old.Containers())
	for _, c := range containers {
		nodes[c.Node], nodes[c.Replica.Node] = true, true
		gone = append(gone, c.CTID)
	}
	for _, ctid := range gone {
		if c, ok := old.Containers().Get(ctid); ok {
			nodes[c.Node] = true
		}
	}
	migrations, _ := st.Migrations().Since(old.Migrations())
	for _, m := range migrations {
		nodes[m.Source], nodes[m.Target] = true, true
	}
	repositories, _ := st.Repositories().Since(old.Repositories())
	for _, r := range repositories {
		was, _ := old.Repositories().Get(r.Name)
		nodes[r.Prune.Node], nodes[was.Prune.Node] = true, true
	}
	return nodes
}

package store

import (
	"iter"
	"slices"
	"strings"
)

// row is one decoded record. Rows are never changed, so snapshots share them: a record is decoded once per revision.
type row[T any] struct {
	id    string
	rev   Rev
	value T
}

// Table is the records of one kind in a snapshot, ordered by id. The records that it hands out are copies.
type Table[T any] struct {
	// Each package that names a State compiles all methods of Table and TxTable anew for every kind, with the methods of their fields. So those
	// are few and short, and the work is done in functions, or on rows[any].
	kind *kind[T]
	rows rows[any] // of *T
}

// Get returns the record with id, and whether there is one.
func (t Table[T]) Get(id string) (none T, ok bool) {
	if r := t.rows.find(id); r != nil {
		return t.kind.clone(*r.value.(*T)), true
	}
	return none, false
}

// Rev returns the revision at which the record was last written, 0 if there is none.
func (t Table[T]) Rev(id string) Rev { return t.rows.rev(id) }

// Len returns how many records there are.
func (t Table[T]) Len() int { return t.rows.n }

// All iterates over the records and their revisions in the order of their ids (as strings: "100" before "99").
func (t Table[T]) All() iter.Seq2[T, Rev] {
	return func(yield func(T, Rev) bool) {
		for _, chunk := range t.rows.chunks {
			for _, r := range chunk {
				if !yield(t.kind.clone(*r.value.(*T)), r.rev) {
					return
				}
			}
		}
	}
}

// Where iterates over the records that keep is content with. keep sees the record itself and must not change it: what is passed over
// costs no copy.
func (t Table[T]) Where(keep func(*T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, chunk := range t.rows.chunks {
			for _, r := range chunk {
				if v := r.value.(*T); (keep == nil || keep(v)) && !yield(t.kind.clone(*v)) {
					return
				}
			}
		}
	}
}

// Values is All without the revisions.
func (t Table[T]) Values() iter.Seq[T] { return t.Where(nil) }

// Since tells what has changed from the snapshot old to t: the records that are new or written anew, and the ids of those that are gone.
// It looks only at what the two do not share, so that a follower of a large state pays for the changes and not for the state.
func (t Table[T]) Since(old Table[T]) (put []T, gone []string) {
	written, gone := t.rows.since(old.rows)
	for _, r := range written {
		put = append(put, t.kind.clone(*r.value.(*T)))
	}
	return put, gone
}

// peek returns the record with id itself; nil: there is none.
func peek[T any](t Table[T], id string) *T {
	if r := t.rows.find(id); r != nil {
		return r.value.(*T)
	}
	return nil
}

// change is what a batch does to one kind, by id.
type change struct {
	put map[string]KV
	del []string
}

// decoder makes the row of a stored record.
type decoder func(id string, kv KV) (*row[any], error)

// applyChange returns the rows after c.
func applyChange(old rows[any], c *change, decode decoder) (rows[any], error) {
	if c == nil {
		return old, nil
	}
	next := old
	for _, id := range c.del {
		next = next.del(id)
	}
	for id, kv := range c.put {
		r, err := decode(id, kv)
		if err != nil {
			return old, err
		}
		next = next.put(r)
	}
	return next, nil
}

// replaceRows returns the rows of exactly c.put; those that old has at the same revision are kept.
func replaceRows(old rows[any], c *change, decode decoder) (next rows[any], err error) {
	if c == nil {
		return next, nil
	}
	all := make([]*row[any], 0, len(c.put))
	for id, kv := range c.put {
		r := old.find(id)
		if r == nil || r.rev != kv.Rev {
			if r, err = decode(id, kv); err != nil {
				return old, err
			}
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b *row[any]) int { return strings.Compare(a.id, b.id) })
	return newRows(all), nil
}

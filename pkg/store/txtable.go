package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/diag"
)

// TxTable is the records of one kind as a transaction sees them.
type TxTable[T any] struct {
	kind   *kind[T]
	writes *writes // does the work: see Table
}

func txTableOf[T any](tx *Tx, k *kind[T]) *TxTable[T] { return &TxTable[T]{k, tx.writesOf(k.name)} }

func (tx *Tx) writesOf(kind string) *writes {
	if tx.tables[kind] == nil {
		tx.tables[kind] = &writes{tx: tx, kind: kind, base: tx.base.tables[kind]}
	}
	return tx.tables[kind]
}

// Get returns the record with id, and whether there is one.
func (t *TxTable[T]) Get(id string) (none T, ok bool) {
	if v, ok := t.writes.get(id).(*T); ok {
		return t.kind.clone(*v), true
	}
	return none, false
}

// All iterates over the records in the order of their ids. The closure may write while it iterates; it goes on over what was there
// when the loop began.
func (t *TxTable[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, v := range t.writes.all() {
			if !yield(t.kind.clone(*v.(*T))) {
				return
			}
		}
	}
}

// Put writes v under its id, over what was there. A bad id makes the transaction fail with ErrInvalid.
func (t *TxTable[T]) Put(v T) {
	v = t.kind.clone(v)
	diag.Gate(&v, t.writes.tx.State().FormatInForce())
	t.writes.put(t.kind.id(&v), &v)
}

// Delete removes the record with id, if there is one.
func (t *TxTable[T]) Delete(id string) { t.writes.set(id, nil) }

// Watch makes every record of the kind a precondition without reading any: for a closure that knows by other means what is in them.
func (t *TxTable[T]) Watch() { t.writes.readAll() }

// writes is what a transaction has written of one kind, on top of its snapshot. Records are pointers, and are never changed.
type writes struct {
	tx      *Tx
	kind    string
	base    rows[any]
	pending map[string]any // nil: deleted
}

// get returns the record with id; nil: there is none.
func (w *writes) get(id string) any {
	w.read(id)
	return w.current(id)
}

func (w *writes) current(id string) any {
	if v, ok := w.pending[id]; ok {
		return v
	}
	if r := w.base.find(id); r != nil {
		return r.value
	}
	return nil
}

// all returns the records in the order of their ids.
func (w *writes) all() (records []any) {
	w.readAll()
	ids := slices.Collect(maps.Keys(w.pending))
	for r := range w.base.all() {
		ids = append(ids, r.id)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if v := w.current(id); v != nil {
			records = append(records, v)
		}
	}
	return records
}

func (w *writes) put(id string, v any) {
	if err := checkKey(keyOf(w.kind, id)); err != nil || id == "" {
		w.tx.err = errors.Join(w.tx.err, fmt.Errorf("%w: %s with the id %.40q", ErrInvalid, w.kind, id))
		return
	}
	w.set(id, v)
}

func (w *writes) set(id string, v any) {
	w.read(id)
	if w.pending == nil {
		w.pending = make(map[string]any)
	}
	w.pending[id] = v
}

func (w *writes) read(id string) { w.tx.reads[keyOf(w.kind, id)] = w.base.rev(id) }

func (w *writes) readAll() {
	guard := guardOf(w.kind)
	w.tx.reads[guard] = w.tx.base.guards[guard]
}

// collect adds to txn what was written here.
func (w *writes) collect(txn *Txn) error {
	wrote := false
	for id, v := range w.pending {
		key, was := keyOf(w.kind, id), w.base.find(id)
		switch {
		case v == nil && was == nil:
		case v == nil:
			txn.Del = append(txn.Del, key)
			wrote = true
		default:
			value, err := json.Marshal(v)
			if err != nil {
				return fmt.Errorf("encode %s: %w", key, err)
			}
			if was != nil {
				if old, err := json.Marshal(was.value); err == nil && bytes.Equal(old, value) {
					continue
				}
			}
			txn.Put[key] = value
			wrote = true
		}
	}
	slices.Sort(txn.Del)
	if wrote {
		if err := w.tx.base.writable(w.kind); err != nil {
			return err
		}
		txn.Put[guardOf(w.kind)] = []byte(guardValue)
	}
	if _, all := txn.If[guardOf(w.kind)]; all {
		// The guard moves with every record of the kind, so it stands for each of them.
		prefix := w.kind + "/"
		maps.DeleteFunc(txn.If, func(key string, _ Rev) bool { return strings.HasPrefix(key, prefix) })
	}
	return nil
}

package snapfile

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Jump is added to every epoch, id counter and to the terms: far more than a cluster can have counted on from the snapshot.
const Jump = 1_000_000

// idCounters are those whose values nodes, certificates or users know.
var idCounters = []string{store.MigrationCounter, "network", "batch", "maintenance", "rolling", "plan", "gossip-key", "enrolment"}

// Count is how many records of each kind there are.
func Count(data map[string]store.KV) map[string]int {
	n := map[string]int{}
	for key := range data {
		if kind, _, _ := strings.Cut(key, "/"); kind != "guard" && kind != "meta" {
			n[kind]++
		}
	}
	return n
}

// Reborn returns data as a new cluster begins with it; term is the highest that its old one is known to have had. The masters' records
// stay behind: each master enters itself again.
func Reborn(data map[string]store.KV, term uint64) (map[string]store.KV, error) {
	out := make(map[string]store.KV, len(data))
	var meta store.Meta
	_ = json.Unmarshal(data[store.MetaKey].Value, &meta) // its faults are reported below
	for key, kv := range data {
		value, keep, err := reborn(key, kv.Value, term, meta.Format)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		if keep {
			out[key] = store.KV{Value: value, Rev: kv.Rev}
		}
	}
	if _, ok := out[store.MetaKey]; !ok {
		return nil, errors.New("it holds no cluster: none was ever created there")
	}
	// A counter that was unused when the snapshot was taken may have given its first ids since.
	for _, name := range idCounters {
		key := store.CounterKey(name)
		if _, ok := out[key]; ok {
			continue
		}
		value, err := json.Marshal(store.Counter{Name: name, Value: Jump})
		if err != nil {
			return nil, err
		}
		out[key] = store.KV{Value: value, Rev: out[store.MetaKey].Rev}
	}
	return out, nil
}

func reborn(key string, value []byte, term uint64, format int) (_ []byte, keep bool, err error) {
	restored := diag.Say(cluster.CodeSuperseded, "the cluster was restored from a snapshot")
	switch kind, id, _ := strings.Cut(key, "/"); kind {
	case "master":
		return nil, false, nil
	case "counter":
		if strings.HasPrefix(id, "removed-master-") {
			return nil, false, nil // of the old cluster, to which nobody belongs any more
		}
		return edit(value, format, func(c *store.Counter) error { c.Value += Jump; return nil })
	case "container":
		return edit(value, format, func(c *cluster.Container) error {
			if c.Recovering() { // adoption finds out how it has ended
				c.AbandonRecovery(restored.Text, c.Changed)
			}
			c.Epoch += Jump
			c.Adopt, c.Reboot = true, false
			if c.Task.Open && c.Task.Kind != cluster.TaskImport { // it has probably ended since, and a snapshot must not be restored twice
				c.CloseTask(cluster.TaskResult{Error: restored.Text, Diagnostic: restored.Diagnostic}, c.Changed)
			}
			return nil
		})
	case "maintenance": // it has probably ended since the snapshot; the operator decides
		return edit(value, format, func(m *cluster.Maintenance) error { m.Paused = m.State.Open(); return nil })
	case "batch": // its orders have probably been given since, and what was said of a host may be false by now
		return edit(value, format, func(b *cluster.Batch) error {
			for i, it := range b.Items {
				if it.State.Open() {
					b.State, b.Reason, b.Diagnostic, b.Items[i].State = cluster.JobCancelled, restored.Text, restored.Diagnostic, cluster.JobCancelled
				}
			}
			return nil
		})
	case "rolling":
		return edit(value, format, func(r *cluster.Rolling) error {
			if r.State.Open() {
				r.State, r.Reason, r.Diagnostic = cluster.JobFailed, restored.Text, restored.Diagnostic
			}
			return nil
		})
	case "meta":
		return edit(value, format, func(m *store.Meta) error {
			if m.Format > store.Format {
				return &store.FormatError{Have: m.Format, Know: store.Format}
			}
			var id [16]byte
			if _, err := rand.Read(id[:]); err != nil {
				return err
			}
			m.ClusterID = hex.EncodeToString(id[:])
			m.TermBase += term + Jump
			return nil
		})
	}
	return value, true, nil
}

func edit[T any](value []byte, format int, change func(*T) error) ([]byte, bool, error) {
	var v T
	if err := json.Unmarshal(value, &v); err != nil {
		return nil, false, err
	}
	if err := change(&v); err != nil {
		return nil, false, err
	}
	diag.Gate(&v, format)
	b, err := json.Marshal(v)
	return b, true, err
}

package snapfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestRestoredMastersGiveNoOldOrders(t *testing.T) {
	raw, _, err := reborn("batch/1", []byte(`{"state": "running", "action": "recover", "items": [{"state": "done"}, {"state": "running"}, {"state": "queued"}]}`), 1, cluster.Format6)
	var b cluster.Batch
	if err := cmp.Or(err, json.Unmarshal(raw, &b)); err != nil || b.State != cluster.JobCancelled || b.Items[0].State != cluster.JobDone || b.Items[1].State.Open() || b.Items[2].State.Open() {
		t.Errorf("%v: %s", err, raw)
	}
	if raw, _, err = reborn("container/101", []byte(`{"reboot": true}`), 1, cluster.Format6); err != nil || bytes.Contains(raw, []byte("reboot")) {
		t.Errorf("%v: %s", err, raw)
	}
}

package snapfile

import (
	"encoding/json"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// A restore that was under way when the store was saved must not take the container back once more.
func TestRebornClosesTasks(t *testing.T) {
	value, _, err := reborn("container/101", []byte(`{"ctid":"101","task":{"id":5,"kind":"snapshot restore","open":true}}`), 1, cluster.Format6)
	var c cluster.Container
	if err == nil {
		err = json.Unmarshal(value, &c)
	}
	if err != nil || c.Task.Open || c.Task.Error == "" {
		t.Errorf("%+v, %v", c.Task, err)
	}
}

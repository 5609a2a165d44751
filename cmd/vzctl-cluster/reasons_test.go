//go:build failpoints

package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// checkDiagnostics ends each test in a world: what it has left stored has a code for each reason and warning, if the format allows.
func (w *world) checkDiagnostics() {
	st := w.Records()
	var check func(any)
	check = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, item := range v {
				check(item)
			}
		case map[string]any:
			texts, _ := v["warnings"].([]any)
			codes, _ := v["warning_diagnostics"].([]any)
			has, silent := v["diagnostic"] != nil, v["reason"] == nil && v["error"] == nil && v["warning"] == nil && v["problem"] == nil && v["text"] == nil
			if old := st.FormatInForce() < cluster.Format6; old && (has || codes != nil) || !old && (len(texts) != len(codes) || v["reason"] != nil && !has || silent && has) {
				w.t.Errorf("texts and diagnostics do not match in format %d: %v", st.FormatInForce(), v)
			}
			delete(v, "options")
			delete(v, "uncarried")
			for _, member := range v {
				check(member)
			}
		}
	}
	doc, err := json.Marshal([]any{slices.Collect(st.Containers().Values()), slices.Collect(st.Maintenance().Values()), slices.Collect(st.Rollings().Values()),
		slices.Collect(st.Plans().Values()), slices.Collect(st.Batches().Values())})
	w.must(err)
	var all any
	w.must(json.Unmarshal(doc, &all))
	check(all)
}

func TestWorldReasonsAndWarningsAreData(t *testing.T) {
	inWorld(t, oneMaster, func(w *world) {
		code := func(c string) string { return fmt.Sprintf(`"code": %q`, c) }
		w.create("a --on n1")
		w.want(0, "evacuate n1 --parallel 30 --dry-run -j", "warning_diagnostics", code(cluster.CodeLimited))
		w.want(0, "evacuate n2")
		w.want(4, "node uncordon n2 -j", `"next": "vzctl-cluster restore n2 --skip"`)
		w.want(3, "snapshot delete a none -j", `"kind": "snapshot"`)

		w.want(0, "node cordon n3")
		w.want(4, "evacuate n1 -j", code(cluster.CodeNoRoom))
		w.want(0, "node uncordon n3")
		w.want(0, "evacuate n1 --plan")
		w.want(0, "job cancel maintenance/2")
		w.want(0, "job list -a -j", code(cluster.CodeCancelled))
	})
}

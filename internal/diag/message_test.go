package diag

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestArgumentsBecomeData(t *testing.T) {
	c := cluster.ContainerRef("101")
	m := Say(cluster.CodeRefused, "%s; %s first", "'destroy 101'", c.Do("set --ha no"))
	want := cluster.Diagnostic{Code: "refused", Object: c, Action: cluster.Action{Operation: "set", Object: c, Field: "ha", Value: "no"}}
	if m.Text != "'destroy 101'; 'set 101 --ha no' first" || m.Diagnostic != want {
		t.Errorf("%#v", m)
	}
	if m = Say(cluster.CodeBlocked, "container %q", c); m.Text != `container "101"` || m.Diagnostic.Action != c.Do("check") {
		t.Errorf("%#v", m)
	}
}

func TestGate(t *testing.T) {
	d := cluster.Diagnostic{Code: cluster.CodeFailed}
	for format, want := range map[int]int{cluster.Format5: 0, cluster.Format6: 4} {
		b, step := cluster.Batch{Diagnostic: d}, cluster.RecoveryStep{Diagnostic: d}
		step.Warn(cluster.CodeLeftOut, "a volume")
		b.Items = []cluster.BatchItem{{Diagnostic: d, Recovery: &step}}
		Gate(&b, format)
		if doc, _ := json.Marshal(b); strings.Count(string(doc), "diagnostic") != want || len(step.Warnings) != 1 {
			t.Errorf("format %d: %s", format, doc)
		}
	}
}

// A text that changes without its diagnostic would leave a wrong one behind.
func TestTextsChangeWithTheirDiagnostics(t *testing.T) {
	partners := map[string]string{"Reason": "Diagnostic", "Warnings": "WarningDiagnostics"}
	without := map[string]bool{ // an operator's words, and members with a single meaning
		"rolling.go o.Reason": true, "archives.go r.NoEquivalent[i].Reason": true, "archives.go out.Warnings": true,
		"recovery.go out.Warnings": true, "removenode.go out.Warnings": true, "storedbackups.go out.Warnings": true, "batch.go out.Warnings": true,
		"nodes.go out.Warnings": true, "placement.go out.Warnings": true, "applier.go c.Warnings": true, "controller.go c.Warnings": true, // all are spare-lost
		"evaluate.go sum.Reason": true, "prospect.go v.Reason": true, // they have a Cause
	}
	files, found := token.NewFileSet(), 0
	for _, dir := range []string{"../../pkg/master", "../../pkg/client", "../../pkg/store", "../../cmd/vzctl-cluster/internal/containers", "../../cmd/vzctl-cluster/internal/follow",
		"../batch", "../takeover"} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, path, nil, 0)
			for n := range ast.Preorder(file) {
				if a, ok := n.(*ast.AssignStmt); ok && a.Tok == token.ASSIGN {
					set := map[string]bool{}
					for _, left := range a.Lhs {
						set[types.ExprString(left)] = true
					}
					for name := range set {
						dot := strings.LastIndex(name, ".") + 1
						if partner := partners[name[dot:]]; partner != "" && !without[filepath.Base(path)+" "+name] {
							if found++; !set[name[:dot]+partner] {
								t.Errorf("%v sets %s without its %s; see diag.Message and Diagnostic.AddTo", files.Position(a.Pos()), name, partner)
							}
						}
					}
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if found == 0 {
		t.Error("no assignment was found")
	}
}

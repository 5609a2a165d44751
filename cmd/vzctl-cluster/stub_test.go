package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// stubUse matches what makes, names or is handed a gRPC stub.
var stubUse = regexp.MustCompile(`^(vzpb\.\w*Client|grpc\.CallOption|cli\.(Call|Watch|Open))$`)

// TestOnlyClientUsesStub: the clients may name a method for package client to call, as in vzpb.ClusterClient.Status, and no more.
// Masters that talk to each other are no clients, nor are agents. REST passes its plain routes on without a stub, as a follower does.
func TestOnlyClientUsesStub(t *testing.T) {
	files, methods := token.NewFileSet(), 0
	check := func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok {
			name := types.ExprString(call.Fun)
			if strings.HasPrefix(name, "vzpb.ClusterClient.") || strings.HasSuffix(name, ".Connect") && len(call.Args) == 2 {
				t.Errorf("%s calls %s; add what it needs to pkg/client", files.Position(n.Pos()), name)
			}
		}
		s, ok := n.(*ast.SelectorExpr)
		if ok && types.ExprString(s.X) == "vzpb.ClusterClient" {
			methods++
			return false
		}
		if ok && stubUse.MatchString(types.ExprString(s)) {
			t.Errorf("%s uses %s; add what it needs to pkg/client", files.Position(n.Pos()), types.ExprString(s))
		}
		return true
	}
	for _, dir := range []string{".", "../vzmaster", "../../internal/batch", "../../internal/frontend", "../../pkg/master/internal/rest", "../../terraform-provider-vzcluster"} {
		err := filepath.WalkDir(dir, func(file string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
				return err
			}
			f, err := parser.ParseFile(files, file, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(f, check)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if methods == 0 {
		t.Error("no call was found, so the test looks in the wrong place")
	}
}

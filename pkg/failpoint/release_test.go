package failpoint_test

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// root is the module's directory.
const root = "../.."

// constants reads the steps from their source.
func constants(t *testing.T) map[string]string {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), "steps.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	ast.Inspect(f, func(n ast.Node) bool {
		if v, ok := n.(*ast.ValueSpec); ok {
			name, err := strconv.Unquote(v.Values[0].(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			out[v.Names[0].Name] = name
		}
		return true
	})
	if len(out) == 0 {
		t.Fatal("steps.go has no steps")
	}
	return out
}

// Every step is in a program's list, and some code takes it.
func TestStepsAreListedAndTaken(t *testing.T) {
	list, err := os.ReadFile("list.go")
	if err != nil {
		t.Fatal(err)
	}
	var code bytes.Buffer
	for _, dir := range []string{"pkg", "cmd"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(p string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(p, ".go") || strings.HasSuffix(p, "_test.go") {
				return err
			}
			b, err := os.ReadFile(p)
			code.Write(b)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for name := range constants(t) {
		word := regexp.MustCompile(`\b` + name + `\b`)
		if !word.Match(list) {
			t.Errorf("%s is in no program's list", name)
		}
		if !regexp.MustCompile(`failpoint\.`+name+`\b`).Match(code.Bytes()) && !regexp.MustCompile(`return `+name+`\b`).Match(list) {
			t.Errorf("no code takes %s", name)
		}
	}
}

// A release has no failpoints: no code of them, and no name of a step.
func TestReleaseHasNone(t *testing.T) {
	steps := constants(t)
	for _, program := range []string{"vznode", "vzmaster"} {
		bin := filepath.Join(t.TempDir(), program)
		build := exec.Command("go", "build", "-trimpath", "-tags", "runc_nocriu,seccomp", "-o", bin, "./cmd/"+program)
		build.Dir = root
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		symbols, err := exec.Command("go", "tool", "nm", bin).Output()
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(symbols)) {
			// List is the one that says so.
			if strings.Contains(line, "/pkg/failpoint.") && !strings.HasSuffix(strings.TrimSpace(line), "/pkg/failpoint.List") {
				t.Errorf("%s: %s", program, line)
			}
		}
		all, err := os.ReadFile(bin)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range steps {
			if bytes.Contains(all, []byte(name)) {
				t.Errorf("%s holds the name %s", program, name)
			}
		}
		out, err := exec.Command(bin, "--list-failpoints").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "make build-failpoints") {
			t.Errorf("%s --list-failpoints: %v: %s", program, err, out)
		}
	}
}

package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// tree is the files of the checkout that git does not ignore, and the Go packages that they make up.
type tree struct {
	sums     map[string][sha256.Size]byte // by path
	paths    []string                     // sorted
	packages map[string]*goPackage        // by directory
	modules  map[string]string            // directories by module path
}

// goPackage has all files in and below a directory that are no other package's. Build tags are not looked at.
type goPackage struct {
	files, testFiles     []string
	imports, testImports []string
	tests                []string // also examples and fuzz tests
}

var (
	testFunc   = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)
	moduleLine = regexp.MustCompile(`(?m)^module (\S+)`)
)

func readTree() (*tree, error) {
	out, err := exec.Command("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err != nil {
		return nil, fmt.Errorf("git ls-files: %w; the tests need a clone with its history", err)
	}
	files := map[string][]byte{}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(out), "\x00"), "\x00") {
		switch content, err := readEntry(name); {
		case err == nil:
			files[name] = content
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	return newTree(files), nil
}

// readEntry returns what git would keep of a file. A first line tells what kind it is.
func readEntry(name string) ([]byte, error) {
	info, err := os.Lstat(name)
	if err != nil {
		return nil, err
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		target, err := os.Readlink(name)
		return []byte("//link\n" + target), err
	}
	if !info.Mode().IsRegular() {
		return nil, fs.ErrNotExist
	}
	content, err := os.ReadFile(name)
	return append(fmt.Appendf(nil, "//%o\n", info.Mode()&0o100), content...), err
}

func newTree(files map[string][]byte) *tree {
	t := &tree{sums: map[string][sha256.Size]byte{}, paths: slices.Sorted(maps.Keys(files)), packages: map[string]*goPackage{}, modules: map[string]string{}}
	for _, name := range t.paths {
		t.sums[name] = sha256.Sum256(files[name])
		if m := moduleLine.FindSubmatch(files[name]); path.Base(name) == "go.mod" && m != nil {
			t.modules[string(m[1])] = path.Dir(name)
		}
		if isSource(name) {
			t.packages[path.Dir(name)] = &goPackage{}
		}
	}
	for _, name := range t.paths {
		dir := path.Dir(name)
		for t.packages[dir] == nil && dir != "." {
			dir = path.Dir(dir)
		}
		switch p := t.packages[dir]; {
		case p == nil:
		case strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/"):
			p.testFiles, p.testImports = append(p.testFiles, name), append(p.testImports, importsOf(name, files[name])...)
			for _, m := range testFunc.FindAllSubmatch(files[name], -1) {
				if isSource(name) && string(m[1]) != "TestMain" {
					p.tests = append(p.tests, string(m[1]))
				}
			}
		default:
			p.files, p.imports = append(p.files, name), append(p.imports, importsOf(name, files[name])...)
		}
	}
	return t
}

func isSource(name string) bool {
	return strings.HasSuffix(name, ".go") && !strings.Contains(name, "/testdata/")
}

// importsOf leaves syntax errors to the compiler.
func importsOf(name string, content []byte) (imports []string) {
	if !strings.HasSuffix(name, ".go") {
		return nil
	}
	f, _ := parser.ParseFile(token.NewFileSet(), name, content, parser.ImportsOnly)
	for _, spec := range f.Imports {
		if imported, err := strconv.Unquote(spec.Path.Value); err == nil {
			imports = append(imports, imported)
		}
	}
	return imports
}

// within tells whether name is dir, or lies below it.
func within(name, dir string) bool {
	return dir == "." || name == dir || strings.HasPrefix(name, dir+"/")
}

// moduleOf returns the directory of the module that a package is in.
func (t *tree) moduleOf(dir string) string {
	module := "."
	for _, m := range t.modules {
		if within(dir, m) && len(m) > len(module) {
			module = m
		}
	}
	return module
}

// matches tells whether a pattern such as ./pkg/... names a package. As for the go command, it does not reach into other modules.
func (t *tree) matches(pattern, dir string) bool {
	top, below := strings.CutSuffix(pattern, "/...")
	top = path.Clean(top)
	return dir == top || below && within(dir, top) && t.moduleOf(dir) == t.moduleOf(top)
}

func (t *tree) match(pattern string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.packages)), func(dir string) bool { return !t.matches(pattern, dir) })
}

// tested lists the packages that have tests.
func (t *tree) tested() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.packages)), func(dir string) bool { return len(t.packages[dir].tests) == 0 })
}

// addPackage adds to a set the files of a package and of all that it imports, without those of their tests.
func (t *tree) addPackage(set map[string]bool, dir string) {
	p := t.packages[dir]
	if p == nil || set[dir] {
		return
	}
	module := t.moduleOf(dir)
	for _, name := range append([]string{dir, path.Join(module, "go.mod"), path.Join(module, "go.sum")}, p.files...) {
		set[name] = true
	}
	t.addImports(set, p.imports)
}

func (t *tree) addImports(set map[string]bool, imports []string) {
	for _, imported := range imports {
		for module, dir := range t.modules {
			if within(imported, module) {
				t.addPackage(set, path.Join(dir, imported[len(module):]))
			}
		}
	}
}

// below lists the files that a guarded path names: a file, a directory, or a pattern for either.
func (t *tree) below(guarded string) (files []string) {
	depth := strings.Count(guarded, "/") + 1
	for _, name := range t.paths {
		parts := strings.SplitN(name, "/", depth+1)
		if ok, _ := path.Match(guarded, path.Join(parts[:min(depth, len(parts))]...)); ok {
			files = append(files, name)
		}
	}
	return files
}

// sum changes with salt, and with the name or content of any file of a set.
func (t *tree) sum(salt string, set map[string]bool) string {
	h := sha256.New()
	fmt.Fprintf(h, "%q", salt)
	for _, name := range t.paths {
		if set[name] {
			fmt.Fprintf(h, "%q%x", name, t.sums[name])
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:6])
}

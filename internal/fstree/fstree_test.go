package fstree

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openDescriptors(t *testing.T) int {
	list, err := os.ReadDir("/proc/self/fd")
	must(t, err)
	return len(list)
}

// The tree has more levels than a process may usually have descriptors.
func TestAnyDepth(t *testing.T) {
	const depth = 25_000
	from, to := t.TempDir(), t.TempDir()
	fd, err := OpenRoot(from)
	must(t, err)
	for range depth {
		must(t, unix.Mkdirat(fd, "d", 0o755))
		next, err := unix.Openat(fd, "d", unix.O_DIRECTORY, 0)
		must(t, errors.Join(err, unix.Close(fd)))
		fd = next
	}
	must(t, errors.Join(unix.Symlinkat("bottom", fd, "link"), unix.Linkat(fd, "link", unix.AT_FDCWD, from+"/same", 0), unix.Close(fd)))

	must(t, Copy(t.Context(), from, to, Shift{}))
	var found []string
	before := openDescriptors(t)
	must(t, Walk(t.Context(), to, WalkOptions{}, func(e *Entry) error {
		if !e.IsDir() {
			found = append(found, fmt.Sprint(e.Path.Depth(), e.Target, e.Link.Depth()))
			if n := openDescriptors(t) - before; n > 64 {
				t.Errorf("%d descriptors are open", n)
			}
		}
		return nil
	}))
	if got, want := strings.Join(found, ","), fmt.Sprintf("%dbottom0,1%d", depth+1, depth+1); got != want {
		t.Errorf("found %s, want %s", got, want)
	}
	if u, err := MeasureDir(t.Context(), to); err != nil || u.Inodes != depth+2 {
		t.Errorf("%+v, %v", u, err)
	}
	must(t, errors.Join(RemoveAll(from), RemoveAll(to)))
	if _, err := os.Lstat(to); !os.IsNotExist(err) {
		t.Error("it is still there:", err)
	}
}

// However a parser is led about, it gives the paths of the texts; split and sorted they stay the same.
func TestPaths(t *testing.T) {
	name := rapid.SampledFrom([]string{"a", "ab", "b", "a b", "\xff", strings.Repeat("n", 255)})
	rapid.Check(t, func(t *rapid.T) {
		parser := Parser{Index: &Index{}}
		var paths []*Path
		for _, names := range rapid.SliceOfN(rapid.SliceOfN(name, 1, 120), 0, 20).Draw(t, "paths") {
			text := strings.Join(names, "/")
			p, err := parser.Parse(nil, text, true)
			if err != nil || p.Text() != text || p.Depth() != len(names) {
				t.Fatalf("%q became %v: %v", text, p, err)
			}
			base, rest := p.Split()
			if again, err := parser.Parse(base, rest, true); err != nil || again != p || len(rest) > maxPart {
				t.Fatalf("%v is %v and %q: %v", p, base, rest, err)
			}
			paths = append(paths, p, p.Parent())
		}
		SortPaths(paths)
		entered := map[*Path]bool{}
		for _, p := range paths {
			if entered[p] {
				t.Fatalf("%v comes after what is in it", p)
			}
			if p != nil {
				entered[p.Parent()] = true
			}
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add("a/b", "a/b/")
	f.Add("a/bc/d", "a/b/../x")
	f.Fuzz(func(t *testing.T, first, second string) {
		parser := Parser{Index: &Index{}}
		for _, text := range []string{first, second} {
			if p, err := parser.Parse(nil, text, false); err == nil && (p.Text() != text || strings.Contains("/"+text+"/", "/../")) {
				t.Errorf("%q became %v", text, p)
			}
		}
	})
}

func TestModeWithoutACL(t *testing.T) {
	acl := func(group, other uint16, named ACLEntry) []byte {
		return EncodeACL([]ACLEntry{{ACLOwner, 6, 0}, named, {ACLOwningGroup, group, 0}, {ACLMask, 6, 0}, {ACLOther, other, 0}})
	}
	for _, c := range []struct {
		acl  []byte
		want uint32
	}{
		{acl(0, 0, ACLEntry{ACLUser, 6, 1000}), 0o2600},
		{acl(7, 4, ACLEntry{ACLGroup, 4, 4}), 0o2664},
		{acl(4, 4, ACLEntry{ACLUser, 0, 1000}), 0o2600}, // it kept a user out
	} {
		if got := withoutACL(0o2664, c.acl); got != c.want {
			t.Errorf("%x: %o, want %o", c.acl, got, c.want)
		}
	}
}

package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// header is what a file defines, whatever the conditions around it.
type header struct {
	names  []string          // of constants and members of enums
	bodies map[string]string // of constants
	macros map[string]string // the bodies of those with arguments
	enums  [][]string
}

var (
	comment    = regexp.MustCompile(`(?s)/\*.*?\*/|//[^\n]*|\\\n`)
	define     = regexp.MustCompile(`(?m)^[ \t]*#[ \t]*define[ \t]+(\w+)(\(?)(.*)`)
	directive  = regexp.MustCompile(`(?m)^[ \t]*#.*`)
	enum       = regexp.MustCompile(`\benum\b[\s\w]*\{([^}]*)\}`)
	member     = regexp.MustCompile(`(?:^|,)\s*(\w+)`)
	identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

func parse(text string) header {
	h := header{bodies: map[string]string{}, macros: map[string]string{}}
	text = comment.ReplaceAllString(text, " ")
	for _, m := range define.FindAllStringSubmatch(text, -1) {
		switch body := strings.TrimSpace(m[3]); {
		case m[2] != "":
			h.macros[m[1]] = body
		case body != "" && h.bodies[m[1]] == "" && !identifier.MatchString(body): // or else it is another name
			h.names, h.bodies[m[1]] = append(h.names, m[1]), body
		}
	}
	for _, e := range enum.FindAllStringSubmatch(directive.ReplaceAllString(text, ""), -1) {
		var members []string
		for _, m := range member.FindAllStringSubmatch(e[1], -1) {
			members = append(members, m[1])
		}
		h.names, h.enums = append(h.names, members...), append(h.enums, members)
	}
	return h
}

// tree is an unpacked linux-libc-dev.
type tree struct {
	include string
	headers map[string]header
}

const arch = "x86_64-linux-gnu"

func readTree(root string) (tree, error) {
	t := tree{filepath.Join(root, "usr/include"), map[string]header{}}
	return t, fs.WalkDir(os.DirFS(t.include), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && strings.Contains(d.Name(), "-linux-") && d.Name() != arch:
			return fs.SkipDir
		case d.IsDir():
			return nil
		}
		text, err := os.ReadFile(filepath.Join(t.include, name))
		t.headers[strings.TrimPrefix(name, arch+"/")] = parse(string(text))
		return err
	})
}

// values has the compiler work out constants. It leaves out those that do not compile for x86-64, or not without a further header.
func (t tree) values(file string, names []string) (map[string]uint32, error) {
	const prologue = "#include <stddef.h>\n#include <stdint.h>\n#include <stdbool.h>\n#include <sys/socket.h>\n#include <linux/types.h>\n#include <linux/ioctl.h>\n#include <linux/sockios.h>\n"
	failure, value := regexp.MustCompile(`(?m)^constants:(\d+):\d+: error`), regexp.MustCompile(`(?m)^value_(\w+):\n\t\.(?:long\t(-?\d+)|zero)`)
	lines := make([]string, len(names))
	for i, name := range names {
		lines[i] = fmt.Sprintf("const unsigned value_%s = %[1]s;", name)
	}
	for {
		var errors bytes.Buffer
		gcc := exec.Command("gcc", "-w", "-S", "-o", "-", "-ftrack-macro-expansion=0", "-I", t.include, "-I", filepath.Join(t.include, arch), "-xc", "-")
		gcc.Stdin, gcc.Stderr = strings.NewReader(prologue+"#include <"+file+">\n#line 1 \"constants\"\n"+strings.Join(lines, "\n")), &errors
		out, err := gcc.Output()
		if _, ran := err.(*exec.ExitError); err != nil && !ran {
			return nil, err
		}
		failed := failure.FindAllStringSubmatch(errors.String(), -1)
		for _, m := range failed {
			n, _ := strconv.Atoi(m[1])
			lines[n-1] = ""
		}
		if len(failed) > 0 {
			continue
		}
		found := map[string]uint32{}
		for _, m := range value.FindAllStringSubmatch(string(out), -1) {
			n, _ := strconv.ParseInt(m[2], 10, 64)
			found[m[1]] = uint32(n)
		}
		return found, nil
	}
}

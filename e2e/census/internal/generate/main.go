// Command generate writes the census's entries. Its arguments are directories, one for each kernel and named after it, oldest first.
// Each has Debian's linux-libc-dev, and in asked.txt the entries that only the running kernel tells: see scripts/census.sh.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

type key struct{ area, name string }

// numbers holds "-" for an entry that has none.
type numbers map[key]string

func main() {
	out := flag.String("o", "entries.txt", "the file to write")
	flag.Parse()
	all, kernels := numbers{}, map[key][]string{}
	for _, root := range flag.Args() {
		found, err := list(root)
		if err != nil {
			log.Fatalf("%s: %v", root, err)
		}
		for k, number := range found {
			if number != "-" || all[k] == "" {
				all[k] = number
			}
			kernels[k] = append(kernels[k], filepath.Base(root))
		}
	}
	text := []byte("# Written by `make census`: area, name, number in the last kernel, and the kernels that have it.\n")
	for _, k := range slices.SortedFunc(maps.Keys(all), func(a, b key) int { return cmp.Or(cmp.Compare(a.area, b.area), cmp.Compare(a.name, b.name)) }) {
		text = fmt.Appendln(text, k.area, k.name, all[k], strings.Join(kernels[k], ","))
	}
	if err := os.WriteFile(*out, text, 0o644); err != nil {
		log.Fatal(err)
	}
}

func list(root string) (numbers, error) {
	t, err := readTree(root)
	if err != nil {
		return nil, err
	}
	found := numbers{}
	for _, r := range rules {
		if err := found.addRule(t, r); err != nil {
			return nil, err
		}
	}
	for number, name := range strings.Fields(families) {
		found[key{"family", "socket/AF_" + name}] = fmt.Sprint(number)
	}
	for _, name := range t.headers["linux/netfilter/nf_tables.h"].names {
		if m := expression.FindStringSubmatch(name); m != nil && !notAnExpression.MatchString(m[1]) {
			found[key{"firewall", "expression/" + cmp.Or(expressionNames[m[1]], strings.ToLower(m[1]))}] = "-"
		}
	}
	found[key{"firewall", "expression/notrack"}] = "-" // it has no attributes
	asked, err := os.ReadFile(filepath.Join(root, "asked.txt"))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(asked)) {
		area, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		found[key{area, name}] = "-"
	}
	return found, found.addIoctls(t)
}

func matcher(pattern string) func(string) bool {
	if pattern == "" {
		return func(string) bool { return false }
	}
	return regexp.MustCompile(pattern).MatchString
}

func (found numbers) addRule(t tree, r rule) error {
	h, exists := t.headers[r.header]
	if !exists { // in this kernel
		return nil
	}
	wanted, unwanted := matcher(r.name), matcher(r.except)
	names := slices.DeleteFunc(slices.Clone(h.names), func(name string) bool { return !wanted(name) || unwanted(name) })
	for _, members := range h.enums {
		if len(members) > 0 && members[0] == r.first {
			names = slices.DeleteFunc(slices.Clone(members), matcher(`^__|_UNSPEC$`))
		}
	}
	values, err := t.values(r.header, names)
	if len(values) < len(names) {
		return cmp.Or(err, fmt.Errorf("%s: only %d of %v compile", r.header, len(values), names))
	}
	taken := map[uint32]bool{}
	for _, name := range names {
		// Options to set and to get are numbered apart.
		if n := values[name]; !taken[n] || strings.Contains(name, "_SO_GET_") {
			taken[n], found[key{r.area, path.Join(r.group, strings.TrimPrefix(name, "__NR_"))}] = true, fmt.Sprint(n)
		}
	}
	return nil
}

// addIoctls takes each constant that is made with _IOC, however indirectly, and names it after its header.
func (found numbers) addIoctls(t tree) error {
	call := regexp.MustCompile(`(\w+)\s*\(`)
	makers := map[string]bool{"_IOC": true}
	makes := func(body string) bool {
		return slices.ContainsFunc(call.FindAllStringSubmatch(body, -1), func(m []string) bool { return makers[m[1]] })
	}
	for known := 0; known < len(makers); {
		known = len(makers)
		for _, h := range t.headers {
			for name, body := range h.macros {
				if makes(body) {
					makers[name] = true
				}
			}
		}
	}
	ofSocket := regexp.MustCompile(`SIOC(PROTO|DEV)PRIVATE`)
	for file, h := range t.headers {
		plain := matcher(plainIoctls[file])
		var names []string
		for name, body := range h.bodies {
			if makes(body) || plain(body) || ofSocket.MatchString(body) {
				names = append(names, name)
			}
		}
		for name, body := range h.macros { // those with a length or an index as their argument
			if makes(body) && !strings.Contains(name, "_IO") && !strings.HasPrefix(name, "_") {
				names = append(names, name)
			}
		}
		if len(names) == 0 {
			continue
		}
		values, err := t.values(file, names)
		if err != nil {
			return err
		}
		for _, name := range names {
			k := key{"ioctl", strings.TrimSuffix(strings.TrimPrefix(file, "linux/"), ".h") + "/" + name}
			if strings.HasPrefix(name, "SIOC") || strings.HasSuffix(file, "sockios.h") {
				k.area = "socket-ioctl"
			}
			found[k] = "-"
			if n, ok := values[name]; ok {
				found[k] = fmt.Sprintf("%#x", n)
			}
		}
	}
	return nil
}

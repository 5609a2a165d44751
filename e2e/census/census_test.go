package census

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the reference into the manual")

func read(t *testing.T, pattern string) string {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	var all []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, text...)
	}
	if len(files) == 0 {
		t.Fatalf("no file %s", pattern)
	}
	return string(all)
}

func entries(t *testing.T) map[string][]Entry {
	t.Helper()
	all, err := ParseEntries(read(t, "entries.txt"))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// rulings returns them by area.
func rulings(t *testing.T) map[string][]*Ruling {
	t.Helper()
	all := map[string][]*Ruling{}
	files, err := os.ReadDir("verdicts")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if all[strings.TrimSuffix(file.Name(), ".txt")], err = ParseRulings(read(t, "verdicts/"+file.Name())); err != nil {
			t.Fatalf("%s: %v", file.Name(), err)
		}
	}
	return all
}

func TestEachEntryHasOneVerdict(t *testing.T) {
	entries, rulings := entries(t), rulings(t)
	for area := range entries {
		if rulings[area] == nil {
			t.Errorf("verdicts/%s.txt is missing", area)
		}
	}
	for area := range rulings {
		if _, err := Judge(entries[area], rulings[area]); err != nil {
			t.Errorf("verdicts/%s.txt: %v", area, err)
		}
	}
}

func TestVerdictsHaveProbes(t *testing.T) {
	groups, err := ReadProbes("probes")
	if err != nil {
		t.Fatal(err)
	}
	probes, unused := map[string][]Verdict{}, map[string]bool{}
	for _, g := range groups {
		for _, p := range g.Probes {
			probes[p.Name], unused[p.Name] = []Verdict{p.Verdict}, true
		}
	}
	cases, tests := read(t, "../fidelity/testdata/*.c"), read(t, "../fidelity/*_test.go")
	borrow := func(text, pattern string, verdicts ...Verdict) {
		for _, m := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(text, -1) {
			if fixture := strings.HasPrefix(m[0], "FIXTURE") || strings.HasPrefix(m[0], "HOLDS"); !fixture || strings.Contains(tests, `"`+m[1]+`"`) {
				probes["fidelity:"+m[1]] = append(probes["fidelity:"+m[1]], verdicts...)
			}
		}
	}
	borrow(cases, `^CASE\((\w+)\)`, Carried, Denied)
	borrow(cases, `^FIXTURE\((\w+)\)`, Carried, Refused)
	borrow(cases, `^HOLDS\((\w+),`, Refused)
	borrow(tests, `^func (Test\w+)\(t `, Carried, Refused, Denied)
	borrow(regexp.MustCompile(`(?s)\nvar shellCases = .*?\n}\n`).FindString(tests), `^\t\t"(\w+)", `, Carried)
	for area, all := range rulings(t) {
		for _, r := range all {
			if r.Verdict.NeedsProbe() && !slices.ContainsFunc(r.Probes, func(name string) bool { return slices.Contains(probes[name], r.Verdict) }) {
				t.Errorf("verdicts/%s.txt:%d: no probe shows that this is %s", area, r.Line, r.Verdict)
			}
			for _, name := range r.Probes {
				if delete(unused, name); probes[name] == nil {
					t.Errorf("verdicts/%s.txt:%d: there is no probe %s", area, r.Line, name)
				}
			}
		}
	}
	if len(unused) > 0 {
		t.Errorf("no verdict names the probes %v", slices.Sorted(maps.Keys(unused)))
	}
}

func TestJudge(t *testing.T) {
	entries := []Entry{{Name: "a/one"}, {Name: "a/two"}, {Name: "b"}}
	for text, want := range map[string]string{
		"carried | p | r\n a/* b":                          "",
		"carried | p | r\n a/* b\nrefused | p | r\n a/one": "",
		"carried | p | r\n a/*":                            "no verdict on b",
		"carried | p | r\n a/* b c*":                       "c* matches no entry",
		"carried | p | r\n a/* b c":                        "c matches no entry",
		"carried | p | r\n a/* b b":                        "b has verdicts",
		"carried | p | r\n a/* b\nrefused | p | r\n *one":  "a/one has verdicts in lines 1 and 3",
		"carried | p | r\n a/* a/one a/two b":              "a/* matches no entry",
		"kept | p | r\n *":                                 "line 1 is not",
		"carried | p |\n *":                                "line 1 is not",
		"carried | p | r":                                  "no names",
	} {
		rulings, err := ParseRulings(text)
		if err == nil {
			_, err = Judge(entries, rulings)
		}
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func FuzzRulings(f *testing.F) {
	f.Add("# c\ncarried | p q | r\n\ta/* b\n")
	f.Fuzz(func(t *testing.T, text string) {
		rulings, _ := ParseRulings(text)
		if found, err := Judge([]Entry{{Name: "a/one"}, {Name: "b"}}, rulings); err == nil && len(found) != 2 {
			t.Errorf("%q passes with verdicts on %v", text, found)
		}
	})
}

// reference counts each area's verdicts, and names the entries that a user may meet.
func reference(t *testing.T) string {
	const mostNames = 12
	entries, rulings := entries(t), rulings(t)
	var page strings.Builder
	for _, area := range slices.Sorted(maps.Keys(rulings)) {
		found, _ := Judge(entries[area], rulings[area]) // another test reports that
		counts, covered := map[Verdict]int{}, map[*Ruling]int{}
		for _, r := range found {
			counts[r.Verdict]++
			covered[r]++
		}
		var sums, rows []string
		for _, v := range Verdicts {
			if counts[v] > 0 {
				sums = append(sums, fmt.Sprintf("%s: %d", v, counts[v]))
			}
			for _, r := range rulings[area] {
				if r.Verdict != v || v == Carried || v == NoState {
					continue
				}
				names := "`" + strings.Join(r.Names[:min(len(r.Names), mostNames)], "`, `") + "`"
				if len(r.Names) > mostNames {
					names += fmt.Sprintf(" and others, %d in all", covered[r])
				}
				rows = append(rows, fmt.Sprintf("| %s | %s | %s |\n", v, names, strings.ReplaceAll(r.Reason, "|", `\|`)))
			}
		}
		fmt.Fprintf(&page, "\n### Census: %s\n\n[All verdicts](../../e2e/census/verdicts/%[1]s.txt); %s.\n", area, strings.Join(sums, ", "))
		if len(rows) > 0 {
			page.WriteString("\n| verdict | entries | why |\n| --- | --- | --- |\n" + strings.Join(rows, ""))
		}
	}
	return page.String()
}

func TestReferenceIsCurrent(t *testing.T) {
	const page, mark = "../../docs/design/state.md", "<!-- The rest is generated: go test ./e2e/census -update -->\n"
	head, have, found := strings.Cut(read(t, page), mark)
	switch want := reference(t); {
	case !found:
		t.Fatalf("%s lacks the line %s", page, mark)
	case *update:
		if err := os.WriteFile(page, []byte(head+mark+want), 0o644); err != nil {
			t.Fatal(err)
		}
	case have != want:
		t.Errorf("%s is out of date: go test ./e2e/census -update", page)
	}
}

// A probe that this machine's kernel cuts short runs on Debian's.
func TestProbesWithNeedsRunInVMs(t *testing.T) {
	vm := read(t, "../vm/unlike_test.go")
	needy := regexp.MustCompile(`(?m)^(?:carried|refused)_(\w+)\(\) \{(?: |.*\n(?:\t.*\n)*?\t+)needs `).FindAllStringSubmatch(read(t, "probes/*.sh"), -1)
	if calls := regexp.MustCompile(`\bneeds '`).FindAllString(read(t, "probes/*.sh"), -1); len(calls) != len(needy) {
		t.Errorf("%d probes make %d calls of needs; begin a line with it, once in each", len(needy), len(calls))
	}
	for _, m := range needy {
		if !strings.Contains(vm, `"`+m[1]+`"`) {
			t.Errorf("TestUnlikeHosts does not run the probe %s", m[1])
		}
	}
}

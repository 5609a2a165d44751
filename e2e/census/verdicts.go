package census

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Entry is a line of entries.txt.
type Entry struct {
	Area, Name, Number string
	Kernels            []string
}

// ParseEntries returns the entries by area.
func ParseEntries(text string) (map[string][]Entry, error) {
	all := map[string][]Entry{}
	for line := range strings.Lines(text) {
		switch f := strings.Fields(line); {
		case strings.HasPrefix(line, "#"):
		case len(f) != 4:
			return nil, fmt.Errorf("%q is no entry: run make census", line)
		default:
			all[f[0]] = append(all[f[0]], Entry{f[0], f[1], f[2], strings.Split(f[3], ",")})
		}
	}
	return all, nil
}

// Verdict is what a live migration does with an entry.
type Verdict string

// The verdicts.
const (
	Carried     Verdict = "carried"
	NoState     Verdict = "leaves no state"
	Refused     Verdict = "refused"
	Denied      Verdict = "denied to guests"
	KnownChange Verdict = "known change"
)

// Verdicts lists them all.
var Verdicts = []Verdict{Carried, NoState, Refused, Denied, KnownChange}

// NeedsProbe tells whether the verdict holds only with a probe of its kind.
func (v Verdict) NeedsProbe() bool { return v != NoState && v != KnownChange }

// Ruling is a verdict on some entries.
type Ruling struct {
	Line    int
	Verdict Verdict
	Probes  []string
	Reason  string
	Names   []string // or patterns
}

// ParseRulings reads a file of verdicts.
func ParseRulings(text string) (all []*Ruling, err error) {
	for i, line := range strings.Split(text, "\n") {
		trimmed, f := strings.TrimSpace(line), strings.SplitN(line, "|", 3)
		switch indented := strings.TrimLeft(line, " \t") != line; {
		case trimmed == "" || trimmed[0] == '#':
		case indented && len(all) > 0:
			last := all[len(all)-1]
			last.Names = append(last.Names, strings.Fields(line)...)
		case len(f) < 3 || !slices.Contains(Verdicts, Verdict(strings.TrimSpace(f[0]))) || strings.TrimSpace(f[2]) == "":
			return nil, fmt.Errorf("line %d is not \"VERDICT | PROBES | REASON\" with one of %q", i+1, Verdicts)
		default:
			all = append(all, &Ruling{Line: i + 1, Verdict: Verdict(strings.TrimSpace(f[0])), Probes: strings.Fields(f[1]), Reason: strings.TrimSpace(f[2])})
		}
	}
	for _, r := range all {
		if len(r.Names) == 0 {
			return nil, fmt.Errorf("line %d is followed by no names", r.Line)
		}
	}
	return all, nil
}

// Judge finds each entry's ruling. It fails unless there is exactly one for each, and each name and pattern is of use.
func Judge(entries []Entry, rulings []*Ruling) (map[string]*Ruling, error) {
	var failures []error
	found, named := map[string]*Ruling{}, map[string]bool{}
	for _, patterns := range []bool{false, true} {
		for _, r := range rulings {
			for _, name := range r.Names {
				if strings.Contains(name, "*") != patterns {
					continue
				}
				matches, used := func(s string) bool { return s == name }, false
				if patterns {
					pattern, err := regexp.Compile("^" + strings.ReplaceAll(regexp.QuoteMeta(name), `\*`, ".*") + "$")
					if err != nil {
						return nil, err
					}
					matches = func(s string) bool { return !named[s] && pattern.MatchString(s) }
				}
				for _, e := range entries {
					if !matches(e.Name) {
						continue
					}
					if other := found[e.Name]; other != nil && (other != r || !patterns) {
						failures = append(failures, fmt.Errorf("%s has verdicts in lines %d and %d", e.Name, other.Line, r.Line))
					}
					found[e.Name], named[e.Name], used = r, !patterns, true
				}
				if !used {
					failures = append(failures, fmt.Errorf("line %d: %s matches no entry", r.Line, name))
				}
			}
		}
	}
	var open []string
	for _, e := range entries {
		if found[e.Name] == nil {
			open = append(open, e.Name)
		}
	}
	if len(open) > 0 {
		failures = append(failures, fmt.Errorf("no verdict on %s", strings.Join(open, " ")))
	}
	return found, errors.Join(failures...)
}

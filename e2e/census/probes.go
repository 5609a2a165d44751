package census

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Probe is a function in a file of probes.
type Probe struct {
	Name         string
	Verdict      Verdict
	Shell        bool
	Code, Reason string // of the blocker; Reason is a part of it
}

// Group has the probes of the files with one base name.
type Group struct {
	Probes []Probe
	Create []string // further arguments for its guests
}

var (
	cProbe     = regexp.MustCompile(`(?m)^(CARRIED|DENIED|REFUSED)\((\w+)(?:, "([\w-]+)", "(.+?)")?\)`)
	shellProbe = regexp.MustCompile(`(?m)^(carried|denied|refused)_(\w+)\(\) \{(?: # ([\w-]+): (.+))?`)
	createLine = regexp.MustCompile(`(?m)^(?:#|/\*) create: (.+?)(?: \*/)?$`)
)

// ReadProbes returns the groups in a directory, by name.
func ReadProbes(dir string) (map[string]Group, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	groups, taken := map[string]Group{}, map[string]bool{}
	for _, file := range files {
		base, suffix, _ := strings.Cut(file.Name(), ".")
		pattern := map[string]*regexp.Regexp{"c": cProbe, "sh": shellProbe}[suffix]
		if pattern == nil {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return nil, err
		}
		g := groups[base]
		for _, m := range createLine.FindAllStringSubmatch(string(text), -1) {
			g.Create = append(g.Create, strings.Fields(m[1])...)
		}
		for _, m := range pattern.FindAllStringSubmatch(string(text), -1) {
			verdict := map[string]Verdict{"carried": Carried, "denied": Denied, "refused": Refused}[strings.ToLower(m[1])]
			p := Probe{m[2], verdict, suffix == "sh", m[3], strings.ReplaceAll(m[4], `\"`, `"`)}
			switch {
			case taken[p.Name]:
				return nil, fmt.Errorf("%s: another probe is named %s", file.Name(), p.Name)
			case (p.Verdict == Refused) != (p.Code != ""):
				return nil, fmt.Errorf("%s: %s must name a blocker if it is refused, and only then", file.Name(), p.Name)
			case p.Verdict == Carried && p.Shell && !strings.Contains(string(text), "\nshow_"+p.Name+"() {"):
				return nil, fmt.Errorf("%s lacks show_%s", file.Name(), p.Name)
			}
			taken[p.Name], g.Probes = true, append(g.Probes, p)
		}
		groups[base] = g
	}
	return groups, nil
}

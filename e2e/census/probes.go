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

// shellHelpers is what every shell probe can call.
const shellHelpers = `PATH=/tools:$PATH; ip() { /tools/ip "$@"; }; tc() { /tools/tc "$@"; }
fails() { want=$1; shift; if out=$("$@" 2>&1); then echo "$* works" >&2; exit 1; fi; case $out in *"$want"*) ;; *) echo "$*: $out" >&2; exit 1; esac; }
needs() { want=$1; shift; out=$("$@" 2>&1) || case $out in *"$want"*) mkdir -p /cases/$probe; : >/cases/$probe/absent; exit;; *) echo "$*: $out" >&2; exit 1; esac; }
`

// Script returns the commands by which a guest runs a shell probe of that group.
func (p Probe) Script(group string) string {
	return p.call(group, strings.Fields(string(p.Verdict))[0])
}

// Show returns the commands that print what a carried shell probe has set.
func (p Probe) Show(group string) string { return p.call(group, "show") }

func (p Probe) call(group, prefix string) string {
	return fmt.Sprintf("%sprobe=%s; . /probes/%s.sh; %s_$probe", shellHelpers, p.Name, group, prefix)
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

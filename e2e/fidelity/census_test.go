package fidelity

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/census"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const probeDir = "../census/probes"

var withCensus = flag.Bool("census", false, "give the guests the probes of e2e/census instead of the cases")

// startProbes sets all that the probes set, and returns the names of those in C.
func (g *guest) startProbes(group string, probes []census.Probe) (programs []string) {
	g.t.Helper()
	for _, p := range probes {
		if p.Shell {
			g.sh(p.Script(group))
		} else {
			programs = append(programs, p.Name)
		}
	}
	g.start(programs...)
	return programs
}

// absentProbes logs and returns those that have found their feature missing.
func (g *guest) absentProbes() []string {
	names := strings.Fields(g.sh(`for file in /cases/*/absent; do [ ! -e "$file" ] || basename "${file%/*}"; done`))
	if len(names) > 0 {
		g.t.Logf("this kernel lacks the features of %v", names)
	}
	return names
}

func TestCensus(t *testing.T) {
	if !*withCensus {
		t.Skip("needs -census")
	}
	groups, err := census.ReadProbes(probeDir)
	if err != nil {
		t.Fatal(err)
	}
	for name, group := range groups {
		isRefused := func(p census.Probe) bool { return p.Verdict == census.Refused }
		refused := slices.DeleteFunc(slices.Clone(group.Probes), func(p census.Probe) bool { return !isRefused(p) })
		if moved := slices.DeleteFunc(group.Probes, isRefused); len(moved) > 0 {
			t.Run(name+"/moved", func(t *testing.T) { newGuest(t, group.Create...).moveProbes(name, moved) })
		}
		if len(refused) > 0 {
			t.Run(name+"/refused", func(t *testing.T) { newGuest(t, group.Create...).refuseProbes(name, refused) })
		}
	}
}

func (g *guest) moveProbes(group string, probes []census.Probe) {
	programs := g.startProbes(group, probes)
	g.absentProbes()
	before := map[string]string{}
	for _, p := range probes {
		if p.Shell && p.Verdict == census.Carried {
			if before[p.Name] = g.sh(p.Show(group)); strings.TrimSpace(before[p.Name]) == "" {
				g.t.Errorf("%s shows nothing", p.Name)
			}
		}
	}
	g.journey()
	for _, p := range probes {
		if p.Shell && p.Verdict == census.Denied {
			g.sh(p.Script(group))
		} else if p.Shell {
			was, is := strings.Split(before[p.Name], "\n"), strings.Split(g.sh(p.Show(group)), "\n")
			if !slices.Equal(was, is) {
				only := func(a, b []string) []string {
					return slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) })
				}
				g.t.Errorf("%s has changed, or its order: it has lost %q and gained %q", p.Name, only(was, is), only(is, was))
			}
		}
	}
	g.finish(programs...)
}

func (g *guest) refuseProbes(group string, probes []census.Probe) {
	programs := g.startProbes(group, probes)
	found, absent := g.check(g.name), g.absentProbes()
	for _, p := range probes {
		if !slices.Contains(absent, p.Name) && !slices.ContainsFunc(found, func(b cluster.Blocker) bool {
			return b.Code == p.Code && strings.Contains(b.Reason, p.Reason) && b.Remedy != ""
		}) {
			g.t.Errorf("%s: no blocker %s with %q is among %+v", p.Name, p.Code, p.Reason, []cluster.Blocker(found))
		}
	}
	if len(found) > 0 {
		g.refused("cannot be moved live")
	}
	g.finish(programs...)
}

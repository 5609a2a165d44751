//go:build failpoints

package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// randomScript makes a scenario of a seed: a cluster, what operators do with it, and what breaks meanwhile. It is a script like those that people
// write, so whatever comes of it can be played again, shortened by hand, and kept.
func randomScript(seed uint64) string {
	r := &dice{rand.New(rand.NewPCG(seed, 0x517))}
	nodes, shared := 2+r.IntN(3), r.IntN(3) == 0
	var b strings.Builder
	masters := r.pick(1, 3, 3, 3, 3, 5)
	shared = shared && masters >= cluster.MinVoters
	fmt.Fprintf(&b, "cluster masters=%d nodes=%d seed=%d", masters, nodes, seed)
	if shared {
		b.WriteString(" shared")
	}
	b.WriteByte('\n')
	var names []string
	for i := range 1 + r.IntN(3) {
		name := fmt.Sprintf("c%d", i+1)
		names = append(names, name)
		fmt.Fprintf(&b, "run %s on n%d", name, 1+r.IntN(nodes))
		if shared && r.IntN(2) == 0 {
			b.WriteString(" ha")
		}
		b.WriteByte('\n')
	}
	span := 5*time.Second + r.upTo(40*time.Second)
	for range 2 + r.IntN(5) {
		fmt.Fprintf(&b, "after %v: %s\n", r.upTo(span), r.operation(names, nodes))
	}
	for range r.IntN(5) {
		fault := r.fault(nodes)
		if r.IntN(2) == 0 {
			fmt.Fprintf(&b, "at %s: %s\n", r.place(nodes), fault)
		} else {
			fmt.Fprintf(&b, "after %v: %s\n", r.upTo(span), fault)
		}
	}
	fmt.Fprintf(&b, "wait %v\n", span)
	return b.String()
}

// replicaScript is randomScript for containers with replicas. Its hosts stay away for long enough to lose them.
func replicaScript(seed uint64) string {
	r := &dice{rand.New(rand.NewPCG(seed, 0x38))}
	nodes, names, span := 2+r.IntN(3), []string{"c1", "c2"}, 20*time.Second+r.upTo(time.Minute)
	var b strings.Builder
	fmt.Fprintf(&b, "cluster nodes=%d seed=%d replicas\nrun c1 on n1 ha replica\nrun c2 on %s ha replica\n", nodes, seed, r.node(nodes))
	for range 2 + r.IntN(6) {
		op := r.operation(names, nodes)
		switch r.IntN(6) {
		case 0:
			op = fmt.Sprintf("replicate %s to %s", names[r.IntN(2)], r.node(nodes))
		case 1:
			op = "failover c2"
		}
		fmt.Fprintf(&b, "after %v: %s\n", r.upTo(span), op)
	}
	for range 1 + r.IntN(3) {
		host, long := r.node(nodes), 15*time.Second+r.upTo(time.Minute)
		when := []string{"after " + r.upTo(span).String(), "after " + r.upTo(span).String(), "at " + host + " target.release.before",
			"at " + host + " target.release.after", "at " + host + " agent.promote.after", "at leader leader.committed.after"}[r.IntN(6)]
		how := []string{"outage %s %v", "cut %s masters; after %v: heal %[1]s masters", "pause %s; after %v: resume %[1]s"}[r.IntN(3)]
		fmt.Fprintf(&b, "%s: %s\n", when, fmt.Sprintf(how, host, long))
	}
	for range r.IntN(3) {
		fmt.Fprintf(&b, "at %s: %s\nafter %v: %s\n", r.place(nodes), r.fault(nodes), r.upTo(span), r.fault(nodes))
	}
	fmt.Fprintf(&b, "wait %v\n", span+30*time.Second)
	return b.String()
}

// dice makes the choices.
type dice struct{ *rand.Rand }

func (r *dice) pick(of ...int) int { return of[r.IntN(len(of))] }

// upTo is a time that hardly anything else falls on.
func (r *dice) upTo(d time.Duration) time.Duration { return time.Duration(1 + r.Int64N(int64(d))) }

func (r *dice) node(nodes int) string { return fmt.Sprintf("n%d", 1+r.IntN(nodes)) }

func (r *dice) operation(names []string, nodes int) string {
	name := names[r.IntN(len(names))]
	switch r.IntN(12) {
	case 0:
		return "stop " + name
	case 1:
		return "start " + name
	case 2:
		return "destroy " + name + " force"
	case 3:
		return fmt.Sprintf("create d%d on %s", r.IntN(3), r.node(nodes))
	}
	mode := ""
	switch r.IntN(5) {
	case 0:
		mode = " restart"
	case 1:
		mode = " postcopy"
	}
	return fmt.Sprintf("migrate %s to %s%s", name, r.node(nodes), mode)
}

// fault is one with its end.
func (r *dice) fault(nodes int) string {
	a := r.node(nodes)
	b := r.node(nodes)
	if a == b || r.IntN(2) == 0 {
		b = "masters"
	}
	long := r.upTo(40 * time.Second)
	switch r.IntN(12) {
	case 0, 1:
		return fmt.Sprintf("crash %s %v", a, r.upTo(10*time.Second))
	case 2:
		return fmt.Sprintf("outage %s %v", a, long)
	case 3:
		return fmt.Sprintf("crash leader %v", long)
	case 4:
		return fmt.Sprintf("cut %s %s; after %v: heal %s %s", a, b, long, a, b)
	case 5:
		way := slices.Concat([]string{a, "->", b})
		if r.IntN(2) == 0 {
			way = []string{b, "->", a}
		}
		return fmt.Sprintf("cut %s; after %v: heal %s", strings.Join(way, " "), long, strings.Join(way, " "))
	case 6:
		return fmt.Sprintf("pause %s; after %v: resume %s", a, long, a)
	case 7:
		return fmt.Sprintf("nap %s %v", a, long)
	case 8:
		return fmt.Sprintf("slow %s %s %v; after %v: slow %s %s 0s", a, b, r.upTo(3*time.Second), long, a, b)
	case 9:
		return fmt.Sprintf("clock leader %v", r.upTo(2*time.Hour)-time.Hour)
	case 10:
		return fmt.Sprintf("twice %s %s; after %v: once %s %s", a, b, long, a, b)
	}
	return "depose"
}

// place is a failpoint and who is to come to it.
func (r *dice) place(nodes int) string {
	host, program := r.node(nodes), failpoint.Node
	if r.IntN(4) == 0 {
		host, program = "leader", failpoint.Master
	}
	steps := slices.DeleteFunc(failpoint.Steps(program), func(s failpoint.Step) bool { return strings.HasPrefix(string(s), "host.") })
	s := steps[r.IntN(len(steps))]
	if r.IntN(2) == 0 {
		return fmt.Sprintf("%s %s", host, s.Before())
	}
	return fmt.Sprintf("%s %s", host, s.After())
}

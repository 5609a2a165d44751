// Package referee judges a rebalancing plan for a cluster in Ganeti's htools text format. It reads the file itself, carries the moves out
// one by one, refuses the first that Ganeti would refuse, and computes Ganeti's score from nothing but the file. It shares no code with the
// planner, on purpose: a mistake there can't hide here.
package referee

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Move is one step of a plan.
type Move struct {
	Instance, To string
	// Score is what the planner says that the score is after this step; NaN: it doesn't say.
	Score float64
}

// Verdict is what came of a plan.
type Verdict struct {
	Before, After float64
	Moves         int
	MiB           int       // memory of the instances that moved, each time they did
	Scores        []float64 // after each step
	Bytes         []int     // MiB moved up to and with each step
	Conflicts     int       // instances that share a node with one of their exclusion group, at the end
	NewConflicts  int       // steps after which there were more of them
	Stranded      int       // instances on offline nodes, at the end
	Twice         int       // instances that moved more than once
	Worse         int       // steps after which the score was worse than before them
	ClaimError    float64   // largest difference between a step's score and what the planner said
}

type host struct {
	total, own, lost  float64 // memory, MiB
	cores, speed, cpu float64
	offline           bool
	guests            map[string]bool
}

type guest struct {
	memory, vcpus float64
	on            string
	movable       bool
	tags          []string
	load          [4]float64
}

// Table is a cluster on which a plan is played.
type Table struct {
	hosts  map[string]*host
	order  []string // of hosts in the file: floats are added in a fixed order
	guests map[string]*guest
	ratio  float64
}

// Open reads a .data file, and the loads of a .util file if its name is not empty.
func Open(data, util string) (*Table, error) {
	b, err := os.ReadFile(data)
	if err != nil {
		return nil, err
	}
	blocks := strings.Split(string(b), "\n\n")
	if len(blocks) < 5 {
		return nil, fmt.Errorf("%s: %d sections, want 5", data, len(blocks))
	}
	t := &Table{hosts: map[string]*host{}, guests: map[string]*guest{}, ratio: 4}
	for l := range strings.SplitSeq(strings.TrimSpace(blocks[4]), "\n") {
		if c := strings.Split(l, "|"); len(c) > 4 {
			t.ratio = num(c[4])
		}
	}
	var exclusion []string
	for l := range strings.SplitSeq(blocks[3], "\n") {
		if p, ok := strings.CutPrefix(l, "htools:iextags:"); ok {
			exclusion = append(exclusion, p)
		}
	}
	free := map[string]float64{}
	for l := range strings.SplitSeq(strings.TrimSpace(blocks[1]), "\n") {
		c := strings.Split(l, "|")
		t.hosts[c[0]] = &host{total: num(c[1]), own: num(c[2]), cores: num(c[6]), offline: c[7] == "Y", cpu: num(c[13]), speed: num(c[14]), guests: map[string]bool{}}
		t.order = append(t.order, c[0])
		free[c[0]] = num(c[3])
	}
	for l := range strings.SplitSeq(strings.TrimSpace(blocks[2]), "\n") {
		c := strings.Split(l, "|")
		if c[7] != "" || c[8] != "ext" || c[4] == "ADMIN_offline" {
			return nil, fmt.Errorf("%s: instance %s: only instances on shared storage that are not marked offline are judged here", data, c[0])
		}
		g := &guest{memory: num(c[1]), vcpus: num(c[3]), on: c[6], movable: c[5] == "Y"}
		for tag := range strings.SplitSeq(c[9], ",") {
			for _, p := range exclusion {
				if tag != "" && strings.HasPrefix(tag, p) {
					g.tags = append(g.tags, tag)
				}
			}
		}
		t.guests[c[0]] = g
		t.hosts[g.on].guests[c[0]] = true
	}
	for name, h := range t.hosts {
		h.lost = max(0, h.total-h.own-t.memory(h)-free[name])
	}
	if util == "" {
		return t, nil
	}
	f, err := os.Open(util)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	in := bufio.NewScanner(f)
	for in.Scan() {
		c := strings.Fields(in.Text())
		if g := t.guests[c[0]]; g != nil {
			for i := range g.load {
				g.load[i] = num(c[i+1])
			}
		}
	}
	return t, in.Err()
}

func num(s string) float64 {
	v, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return math.NaN() // shows in every score
	}
	return v
}

func (t *Table) memory(h *host) float64 {
	sum := 0.0
	for g := range h.guests {
		sum += t.guests[g].memory
	}
	return sum
}

func (t *Table) vcpus(h *host) float64 {
	sum := h.cpu
	for g := range h.guests {
		sum += t.guests[g].vcpus
	}
	return sum
}

func deviation(v []float64) float64 {
	mean, sum := 0.0, 0.0
	for _, x := range v {
		mean += x / float64(len(v))
	}
	for _, x := range v {
		sum += (x - mean) * (x - mean)
	}
	return math.Sqrt(sum / float64(len(v)))
}

// score is hbal's for clusters on shared storage, and what it counts of conflicts and stranded instances.
func (t *Table) score() (score float64, conflicts, stranded int) {
	var memory, vcpus []float64
	var loads [4][]float64
	for _, name := range t.order {
		h := t.hosts[name]
		if h.offline {
			stranded += len(h.guests)
			continue
		}
		memory = append(memory, (h.total-h.own-h.lost-t.memory(h))/h.total)
		vcpus = append(vcpus, t.vcpus(h)/h.cores/h.speed)
		tags := map[string]int{}
		for g := range h.guests {
			for _, tag := range t.guests[g].tags {
				if tags[tag]++; tags[tag] > 1 {
					conflicts++
				}
			}
		}
		for k := range loads {
			// In the order of memory sizes the sum doesn't hang on the map's order by more than rounding.
			sum := 0.0
			for g := range h.guests {
				sum += t.guests[g].load[k]
			}
			loads[k] = append(loads[k], sum)
		}
	}
	score = deviation(memory) + deviation(vcpus) + 2*float64(conflicts) + 20*float64(stranded)
	for _, l := range loads {
		score += deviation(l)
	}
	return score, conflicts, stranded
}

// refuse says why Ganeti would not make the move.
func (t *Table) refuse(m Move) error {
	g, to := t.guests[m.Instance], t.hosts[m.To]
	switch {
	case g == nil:
		return errors.New("no such instance")
	case to == nil:
		return errors.New("no such node")
	case g.on == m.To:
		return errors.New("it is there already")
	case !g.movable:
		return errors.New("it is not to be balanced")
	case to.offline:
		return errors.New("the node is offline")
	case to.total-to.own-to.lost-t.memory(to)-g.memory <= 0:
		return errors.New("not enough memory")
	case t.hosts[g.on].offline: // hbal then skips the checks that follow; whether conflicts come of it is counted
		return nil
	case (t.vcpus(to)+g.vcpus)/to.cores > t.ratio:
		return errors.New("too many vcpus")
	}
	for other := range to.guests {
		for _, tag := range t.guests[other].tags {
			for _, mine := range g.tags {
				if tag == mine {
					return fmt.Errorf("%s of the same exclusion group is there", other)
				}
			}
		}
	}
	return nil
}

// Play carries a plan out, and stops with an error at the first move that can't be made.
func (t *Table) Play(plan []Move) (Verdict, error) {
	var v Verdict
	v.Before, v.Conflicts, v.Stranded = t.score()
	v.After = v.Before
	moved := map[string]bool{}
	for i, m := range plan {
		if err := t.refuse(m); err != nil {
			return v, fmt.Errorf("move %d, %s to %s: %w", i+1, m.Instance, m.To, err)
		}
		g := t.guests[m.Instance]
		delete(t.hosts[g.on].guests, m.Instance)
		t.hosts[m.To].guests[m.Instance] = true
		g.on = m.To
		if moved[m.Instance] {
			v.Twice++
		}
		moved[m.Instance] = true
		before, conflicts := v.After, v.Conflicts
		v.After, v.Conflicts, v.Stranded = t.score()
		if v.After > before+1e-9 {
			v.Worse++
		}
		if v.Conflicts > conflicts {
			v.NewConflicts++
		}
		if !math.IsNaN(m.Score) {
			v.ClaimError = max(v.ClaimError, math.Abs(m.Score-v.After))
		}
		v.Moves++
		v.MiB += int(g.memory)
		v.Scores, v.Bytes = append(v.Scores, v.After), append(v.Bytes, v.MiB)
	}
	return v, nil
}

// Place is where an instance is.
type Place struct{ Name, On string }

// Instances lists all, sorted by name.
func (t *Table) Instances() []Place {
	var out []Place
	for _, name := range slices.Sorted(maps.Keys(t.guests)) {
		out = append(out, Place{name, t.guests[name].on})
	}
	return out
}

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/scheduler/ganeti"
)

// figure is what one measurement found.
type figure struct {
	Count int           // placements, or moves of a plan
	CPU   time.Duration // of the process, for that alone
	Score float64       // at the end
}

// part makes one measurement and prints it as JSON.
func part(args []string) error {
	var f figure
	var err error
	switch {
	case len(args) == 3 && args[0] == "place":
		f, err = measurePlacements(args[1], args[2])
	case len(args) == 1 && args[0] == "big":
		f = measureBig()
	case len(args) == 3 && args[0] == "plan":
		f, err = measurePlan(args[1], args[2])
	case len(args) == 2 && args[0] == "evacuate":
		f, err = measureEvacuation(args[1])
	default:
		err = fmt.Errorf("no such measurement: %q", args)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(f)
}

func cpuTime() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// bigCluster has nodes with about per containers each, unevenly.
func bigCluster(nodes, per int) scheduler.Snapshot {
	rng := rand.New(rand.NewPCG(8, uint64(nodes)))
	var s scheduler.Snapshot
	for i := range nodes {
		n := scheduler.Node{Name: fmt.Sprintf("n%05d", i), State: cluster.NodeOnline, Labels: map[string]string{"rack": strconv.Itoa(i / 40)},
			Capacity: cluster.Resources{CPUMilli: 32000, MemoryBytes: 128 << 30, DiskBytes: 4 << 40}, Full: scheduler.Load{CPU: 32}}
		s.Nodes = append(s.Nodes, n)
		for k := range per/2 + rng.IntN(per+1) {
			s.Containers = append(s.Containers, scheduler.Container{ID: strconv.Itoa(i*1000 + k), Node: n.Name, Load: scheduler.Load{CPU: rng.Float64()},
				Need: cluster.Resources{CPUMilli: 1000, MemoryBytes: (1 + rng.Uint64N(12)) << 28, DiskBytes: 10 << 30}})
		}
	}
	return s
}

// measurePlacements places containers one after the other, each with those before it in place.
func measurePlacements(nodes, kind string) (f figure, err error) {
	n, err := strconv.Atoi(nodes)
	if err != nil {
		return f, err
	}
	m := scheduler.NewModel(bigCluster(n, 20))
	r := scheduler.Request{Need: cluster.Resources{CPUMilli: 1000, MemoryBytes: 1 << 30, DiskBytes: 10 << 30}, Sample: -1}
	f.Count = 4000
	if strings.Contains(kind, "sampled") {
		r.Sample, f.Count = 0, 40000
	}
	start := cpuTime()
	for i := range f.Count {
		if strings.Contains(kind, "anti") { // groups of five
			r.Rules.AntiAffinity = []string{"g" + strconv.Itoa(i/5)}
		}
		node, err := m.Place(r)
		if err != nil {
			return f, err
		}
		m.SetContainer(scheduler.Container{ID: "new" + strconv.Itoa(i), Node: node, Need: r.Need, Rules: r.Rules})
	}
	f.CPU = cpuTime() - start
	return f, nil
}

// measureBig plans 500 moves for 10,000 nodes with 200,000 containers.
func measureBig() figure {
	m := scheduler.NewModel(bigCluster(10_000, 20))
	start := cpuTime()
	p := scheduler.Balance(m, scheduler.Options{MaxMoves: 500})
	return figure{len(p.Moves), cpuTime() - start, p.After.Score()}
}

func load(stem string) (*scheduler.Model, error) {
	data, err := os.Open(stem + ".data")
	if err != nil {
		return nil, err
	}
	defer data.Close()
	var util io.Reader
	if strings.Contains(stem, "-dyn-") {
		u, err := os.Open(stem + ".util")
		if err != nil {
			return nil, err
		}
		defer u.Close()
		util = u
	}
	s, err := ganeti.Read(data, util)
	return scheduler.NewModelFor(s, scheduler.HbalProfile), err
}

// measurePlan plans a case within a CPU time.
func measurePlan(stem, limit string) (f figure, err error) {
	d, err := time.ParseDuration(limit)
	if err != nil {
		return f, err
	}
	m, err := load(stem)
	if err != nil {
		return f, err
	}
	start := cpuTime()
	p := scheduler.Balance(m, scheduler.Options{Elapsed: func() float64 { return float64(cpuTime()-start) / (0.8 * float64(d)) }})
	return figure{len(p.Moves), cpuTime() - start, p.After.Score()}, nil
}

// measureEvacuation plans how the nodes of a case that are offline become empty.
func measureEvacuation(stem string) (f figure, err error) {
	m, err := load(stem)
	if err != nil {
		return f, err
	}
	var out []string
	for _, n := range m.Snapshot().Nodes {
		if n.Draining {
			out = append(out, n.Name)
		}
	}
	start := cpuTime()
	p := scheduler.Evacuate(m, out, scheduler.Options{Effort: 200_000})
	f = figure{len(p.Moves), cpuTime() - start, p.After.Score()}
	if len(p.Stuck) > 0 {
		err = fmt.Errorf("%d containers stay on the nodes", len(p.Stuck))
	}
	return f, err
}

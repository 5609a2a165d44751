package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/scheduler/endtoend"
)

// speed measures placements per second and the time and memory of plans.
type speed struct {
	cases    string
	patience time.Duration
	master   string // vzmaster
	dir      string // on the disk whose fsync counts
}

// measured is a figure and what its process took in all.
type measured struct {
	figure
	peak float64 // MiB
}

// measure runs one measurement in a process of its own.
func measure(ctx context.Context, args ...string) (m measured, err error) {
	self, err := os.Executable()
	if err != nil {
		return m, err
	}
	cmd := exec.CommandContext(ctx, self, append([]string{"part"}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return m, fmt.Errorf("%s: %w", strings.Join(args, " "), err)
	}
	if u, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage); ok {
		m.peak = float64(u.Maxrss) / 1024
	}
	return m, json.Unmarshal(out, &m.figure)
}

func (s speed) run(ctx context.Context) error {
	fmt.Println("times are CPU time; in brackets what is to be reached")
	for _, part := range []func(context.Context) error{s.placements, s.hail, s.plans, s.evacuation, s.big, s.endToEnd} {
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s speed) placements(ctx context.Context) error {
	fmt.Println("\nplacements per second, each with those before it in place")
	kinds := []string{"exhaustive", "exhaustive-anti", "sampled", "sampled-anti"}
	fmt.Printf("%8s %16s %16s %16s %16s\n", "nodes", "all nodes", "anti-affinity", "100 drawn", "anti-affinity")
	for _, n := range []string{"1000", "5000", "10000"} {
		fmt.Printf("%8s", n)
		for _, k := range kinds {
			m, err := measure(ctx, "place", n, k)
			if err != nil {
				return err
			}
			fmt.Printf(" %16.0f", float64(m.Count)/m.CPU.Seconds())
		}
		fmt.Println()
	}
	fmt.Printf("%8s %16s %16s %16s\n", "[10000]", "[5000]", "[half of it]", "[50000]")
	return nil
}

// request asks hail for a place for one instance.
const request = `{"version":2,"cluster_name":"c","cluster_tags":[],"enabled_hypervisors":["kvm"],"ipolicy":{},"nodegroups":{},"instances":{},"nodes":{},
"request":{"type":"allocate","name":"new","memory":1024,"disk_space_total":1024,"disks":[{"size":1024,"mode":"rw"}],"vcpus":1,"disk_template":"ext",
"os":"x","tags":[],"nics":[],"required_nodes":1,"hypervisor":"kvm","spindle_use":1}}`

const hailPath = "/usr/lib/ganeti/iallocators/hail"

// hail is asked on the largest clusters that it can do: one placement a process.
func (s speed) hail(ctx context.Context) error {
	f, err := os.CreateTemp("", "vzbenchsched-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if _, err := f.WriteString(request); err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	fmt.Println("\nbeside it, Ganeti's hail: one placement, its process included")
	for _, size := range []string{"010", "040", "100", "300"} {
		files, err := filepath.Glob(filepath.Join(s.cases, size+"-returned-*-static-*.data"))
		if err != nil || len(files) == 0 {
			continue
		}
		for _, check := range []string{"--no-capacity-checks", ""} {
			args := []string{"-t", files[0], "--ignore-dynu", f.Name()}
			what := "with its proof that each node could be evacuated afterwards"
			if check != "" {
				args, what = append([]string{check}, args...), "without that proof"
			}
			cpu, _, err := s.peer(ctx, hailPath, args...)
			fmt.Printf("%8s nodes %8s  %s\n", strings.TrimLeft(size, "0"), took(cpu, err), what)
		}
	}
	return nil
}

// peer runs a program of Ganeti for at most the time given.
func (s speed) peer(ctx context.Context, name string, args ...string) (cpu time.Duration, out string, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	var b bytes.Buffer
	cmd.Stdout, cmd.Stderr = &b, &b
	err = cmd.Run()
	if cmd.ProcessState != nil {
		cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	return cpu, b.String(), err
}

func took(cpu time.Duration, err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("> %.1f s", cpu.Seconds())
	case err != nil:
		return "failed: " + err.Error()
	}
	return fmt.Sprintf("%.3f s", cpu.Seconds())
}

var finalScore = regexp.MustCompile(`Cluster score improved from [0-9.]+ to ([0-9.]+)`)

func (s speed) plans(ctx context.Context) error {
	fmt.Println("\nplans: score after a CPU time, beside hbal's final score, and hbal itself on the same file in the same run")
	fmt.Printf("%-34s %7s %9s %6s %7s | %9s  %s\n", "case", "time", "score", "moves", "MiB", "hbal's", "hbal now")
	for _, c := range []struct{ glob, limit string }{{"010-*s1000", "100ms"}, {"040-*s1020", "250ms"}, {"100-*", "500ms"}, {"300-*", "1s"}} {
		files, err := filepath.Glob(filepath.Join(s.cases, c.glob+".data"))
		if err != nil {
			return err
		}
		for _, f := range files {
			stem := strings.TrimSuffix(f, ".data")
			m, err := measure(ctx, "plan", stem, c.limit)
			if err != nil {
				return err
			}
			args, util := []string{"-t", f, "--ignore-dynu"}, ""
			if strings.Contains(stem, "-dyn-") {
				util = stem + ".util"
				args = []string{"-t", f, "-U", util}
			}
			theirs, err := hbalMoves(stem)
			if err != nil {
				return err
			}
			v, err := judge(f, util, theirs)
			if err != nil {
				return err
			}
			mark := ""
			if m.Score > v.After+1e-8 {
				mark = " (not reached)"
			}
			cpu, out, err := s.peer(ctx, "hbal", args...)
			now := took(cpu, err)
			if f := finalScore.FindStringSubmatch(out); f != nil {
				now += " to " + f[1]
			}
			fmt.Printf("%-34s %6.2fs %9.5f %6d %7.0f | %9.5f  %s%s\n", filepath.Base(stem), m.CPU.Seconds(), m.Score, m.Count, m.peak, v.After, now, mark)
		}
	}
	fmt.Println("[100 nodes to hbal's score in 0.5 s, 300 nodes in 1 s]")
	return nil
}

func (s speed) evacuation(ctx context.Context) error {
	files, err := filepath.Glob(filepath.Join(s.cases, "300-evac-*.data"))
	if err != nil || len(files) == 0 {
		return err
	}
	best := measured{figure: figure{CPU: math.MaxInt64}}
	for range 3 {
		m, err := measure(ctx, "evacuate", strings.TrimSuffix(files[0], ".data"))
		if err != nil {
			return err
		}
		if m.CPU < best.CPU {
			best = m
		}
	}
	cpu, _, err := s.peer(ctx, "hbal", "-t", files[0], "--ignore-dynu", "--evac-mode")
	fmt.Printf("\nempty 6 of 300 nodes: %.0f ms for %d moves, score %.5f [100 ms]; hbal --evac-mode: %s\n", best.CPU.Seconds()*1000, best.Count, best.Score, took(cpu, err))
	return nil
}

func (s speed) big(ctx context.Context) error {
	m, err := measure(ctx, "big")
	if err != nil {
		return err
	}
	fmt.Printf("\n10,000 nodes with 200,000 containers: %d moves in %.2f s, peak memory with the cluster itself %.0f MiB [500 moves, 3 s, 500 MB]\n", m.Count, m.CPU.Seconds(), m.peak)
	return nil
}

// endToEnd places through three masters that agree on every placement, fsync on.
func (s speed) endToEnd(ctx context.Context) error {
	dir, err := os.MkdirTemp(s.dir, "vzbenchsched-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r, err := endtoend.Run(ctx, endtoend.Options{Master: s.master, Dir: dir, Nodes: 5000, Clients: 256, Time: 10 * time.Second,
		Log: func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }})
	if err != nil {
		return fmt.Errorf("end to end: %w", err)
	}
	fmt.Printf("\nend to end, wall time: %v [1500 placements/s]\n", r)
	return nil
}

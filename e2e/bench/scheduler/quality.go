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
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/scheduler/referee"
)

// quality compares plans with hbal's on every case of a directory.
type quality struct {
	cli   string // vzctl-cluster
	cases string // directory with NAME.data, NAME.util and hbal's NAME.moves
	limit time.Duration
	seed  uint64
}

// tally is one row of the result.
type tally struct {
	name         string
	hbal         referee.Verdict
	ours, cheap  referee.Verdict
	took, tookB  time.Duration
	score, bytes float64 // (A) and (B) as ratios
}

func (q quality) run(ctx context.Context) error {
	files, err := filepath.Glob(filepath.Join(q.cases, "*.data"))
	if err != nil || len(files) == 0 {
		return fmt.Errorf("no cases in %s", q.cases)
	}
	fmt.Printf("quality: %d clusters from %s, plans by %s, judged by a referee that shares no code with the planner\n", len(files), q.cases, q.cli)
	fmt.Println("(A) score / hbal's score, with no more moves and no more bytes than hbal's plan")
	fmt.Println("(B) bytes moved / hbal's bytes, to reach hbal's score")
	fmt.Printf("%-36s %9s %5s %8s | %9s %5s %8s %6s %6s | %5s %8s %6s %6s\n", "case", "hbal", "moves", "MiB", "ours", "moves", "MiB", "time", "(A)", "moves", "MiB", "time", "(B)")
	var a, b, worst float64
	for _, f := range files {
		t, err := q.one(ctx, f)
		if err != nil {
			return fmt.Errorf("%s: %w", filepath.Base(f), err)
		}
		fmt.Printf("%-36s %9.5f %5d %8d | %9.5f %5d %8d %5.1fs %6.3f | %5d %8d %5.1fs %6.3f\n", t.name, t.hbal.After, t.hbal.Moves, t.hbal.MiB,
			t.ours.After, t.ours.Moves, t.ours.MiB, t.took.Seconds(), t.score, t.cheap.Moves, t.cheap.MiB, t.tookB.Seconds(), t.bytes)
		a, b, worst = a+math.Log(t.score), b+math.Log(t.bytes), max(worst, t.score)
	}
	n := float64(len(files))
	fmt.Printf("geometric mean: (A) %.3f, worst %.3f; (B) %.3f. Every prefix of every plan was feasible, and no plan has a new conflict.\n", math.Exp(a/n), worst, math.Exp(b/n))
	fmt.Println("to reach:       (A) 0.80, worst 1.000; (B) 0.80")
	return nil
}

func (q quality) one(ctx context.Context, data string) (t tally, err error) {
	stem := strings.TrimSuffix(data, ".data")
	t.name = filepath.Base(stem)
	util := ""
	if strings.Contains(t.name, "-dyn-") {
		util = stem + ".util"
	}
	theirs, err := hbalMoves(stem)
	if err != nil {
		return t, err
	}
	if t.hbal, err = judge(data, util, theirs); err != nil {
		return t, fmt.Errorf("hbal's plan: %w", err)
	}
	start := time.Now()
	plan, err := q.plan(ctx, data, util, "--max-moves", strconv.Itoa(t.hbal.Moves), "--max-bytes", strconv.Itoa(t.hbal.MiB)+"M")
	if err != nil {
		return t, err
	}
	t.took = time.Since(start)
	if t.ours, err = fair(data, util, plan); err != nil {
		return t, fmt.Errorf("(A): %w", err)
	}
	if t.ours.Moves > t.hbal.Moves || t.ours.MiB > t.hbal.MiB {
		return t, fmt.Errorf("(A): %d moves and %d MiB are over the budget", t.ours.Moves, t.ours.MiB)
	}
	start = time.Now()
	if plan, err = q.plan(ctx, data, util, "--target-score", strconv.FormatFloat(t.hbal.After, 'f', 8, 64)); err != nil {
		return t, err
	}
	t.tookB = time.Since(start)
	if t.cheap, err = fair(data, util, plan); err != nil {
		return t, fmt.Errorf("(B): %w", err)
	}
	t.score, t.bytes = t.ours.After/t.hbal.After, math.Inf(1)
	for i, s := range t.cheap.Scores {
		if s <= t.hbal.After+1e-8 { // hbal prints 8 decimals
			t.cheap.Moves, t.cheap.MiB = i+1, t.cheap.Bytes[i]
			t.bytes = float64(t.cheap.MiB) / float64(t.hbal.MiB)
			break
		}
	}
	return t, nil
}

// plan asks the program that users have.
func (q quality) plan(ctx context.Context, data, util string, args ...string) ([]referee.Move, error) {
	args = append([]string{"simulate", "-j", "-f", data, "--format", "ganeti", "--profile", "hbal", "rebalance"}, args...)
	args = append(args, "--seed", strconv.FormatUint(q.seed, 10))
	if util != "" {
		args = append(args, "--util", util)
	}
	if q.limit > 0 {
		args = append(args, "--time-limit", q.limit.String())
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, q.cli, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	var doc struct {
		Moves []struct {
			Instance, To string
			Score        float64
		}
	}
	if err := json.Unmarshal(out, &doc); err != nil {
		return nil, fmt.Errorf("the plan: %w", err)
	}
	moves := make([]referee.Move, len(doc.Moves))
	for i, m := range doc.Moves {
		moves[i] = referee.Move{Instance: m.Instance, To: m.To, Score: m.Score}
	}
	return moves, nil
}

func judge(data, util string, plan []referee.Move) (referee.Verdict, error) {
	t, err := referee.Open(data, util)
	if err != nil {
		return referee.Verdict{}, err
	}
	return t.Play(plan)
}

// fair judges a plan of ours by what it promises besides its score.
func fair(data, util string, plan []referee.Move) (referee.Verdict, error) {
	v, err := judge(data, util, plan)
	switch {
	case err != nil:
		return v, err
	case v.NewConflicts > 0:
		return v, fmt.Errorf("%d steps make a new conflict", v.NewConflicts)
	case v.Twice > 0:
		return v, fmt.Errorf("%d instances move twice", v.Twice)
	case v.Worse > 0:
		return v, fmt.Errorf("%d steps make the score worse", v.Worse)
	case v.ClaimError > 1e-8:
		return v, fmt.Errorf("a step's score is wrong by %g", v.ClaimError)
	}
	return v, nil
}

// hbalMoves reads hbal's plan: "instance node", perhaps with the score that hbal printed, a line.
func hbalMoves(stem string) ([]referee.Move, error) {
	dir, name := filepath.Split(stem)
	b, err := os.ReadFile(stem + ".moves")
	if errors.Is(err, os.ErrNotExist) {
		b, err = os.ReadFile(filepath.Join(dir, "..", "reproduced", "open-"+name+".moves"))
	}
	if err != nil {
		return nil, err
	}
	var out []referee.Move
	for l := range strings.Lines(string(b)) {
		f := strings.Fields(l)
		if len(f) < 2 || f[0] == "#" {
			continue
		}
		m := referee.Move{Instance: f[0], To: f[1], Score: math.NaN()}
		if len(f) > 2 {
			if m.Score, err = strconv.ParseFloat(f[2], 64); err != nil {
				return nil, fmt.Errorf("%s.moves: %w", stem, err)
			}
		}
		out = append(out, m)
	}
	return out, nil
}

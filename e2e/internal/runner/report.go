package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

// shownLines is how much of a failed test's output is shown; the log has all.
const shownLines = 60

// report is what the events of 'go test -json' say.
type report struct {
	counts           map[string]int  // of tests, by pass, fail and skip
	ran              map[string]bool // tests that have ended
	problems         []string
	times            []timing
	failedBeforeStop bool
	said             map[[2]string][]string // the last lines of each package and test that has not ended
}

type timing struct {
	name    string
	seconds float64
}

type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// read takes events and plain lines to their end, and writes their text to log.
func (r *report) read(ctx context.Context, from io.Reader, log io.Writer, s *suite) {
	r.ran, r.said = map[string]bool{}, map[[2]string][]string{}
	for in := bufio.NewReader(from); ; {
		line, err := in.ReadString('\n')
		var e event
		if json.Unmarshal([]byte(line), &e) != nil || e.Action == "" {
			e = event{Output: line}
		}
		fmt.Fprint(log, e.Output)
		r.take(e, s)
		r.failedBeforeStop = r.failedBeforeStop || e.Action == "fail" && ctx.Err() == nil
		if err != nil {
			return
		}
	}
}

func (r *report) take(e event, s *suite) {
	key := [2]string{e.Package, e.Test}
	said := r.said[key]
	if text := strings.TrimRight(e.Output, "\n"); text != "" && !strings.HasPrefix(text, "=== ") && !strings.HasPrefix(strings.TrimSpace(text), "--- ") {
		r.said[key] = append(said[max(0, len(said)+1-shownLines):], text)
	}
	if !slices.Contains([]string{"pass", "fail", "skip"}, e.Action) {
		return
	}
	delete(r.said, key)
	name, text := strings.TrimSpace(path.Base(e.Package)+" "+e.Test), strings.Join(said, "\n")
	if e.Action == "fail" {
		r.problems = append(r.problems, fmt.Sprintf("--- FAIL: %s\n%s", name, text))
	}
	if e.Test == "" {
		return
	}
	r.counts[e.Action]++
	r.ran[e.Test] = true
	if why, allowed := s.Skips[e.Test]; e.Action == "skip" && !(allowed && strings.HasSuffix(text, why)) {
		r.problems = append(r.problems, fmt.Sprintf("--- SKIP: %s\n%s", name, text))
	}
	if !strings.Contains(e.Test, "/") {
		r.times = append(r.times, timing{name, e.Elapsed})
	}
}

// unclaimed is the last output of what has not ended: a command, a build, or a test that hung.
func (r *report) unclaimed() (texts []string) {
	for _, key := range slices.SortedFunc(maps.Keys(r.said), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		texts = append(texts, strings.TrimSpace(key[1]+"\n"+strings.Join(r.said[key], "\n")))
	}
	return texts
}

package sim

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// the parts of a scenario's file.
const (
	scriptFile = "script"
	logFile    = "log"
)

// play runs a scenario's script in the bubble that it is called in, and returns the log of what happened.
func play(t testing.TB, dir, text string) (*World, error) {
	top := Topology{Masters: 3, Nodes: 3}
	lines := bufio.NewScanner(bytes.NewBufferString(text))
	var all []string
	for lines.Scan() {
		if rest, ok := strings.CutPrefix(lines.Text(), "cluster "); ok {
			if err := top.parse(rest); err != nil {
				return nil, err
			}
			continue
		}
		all = append(all, lines.Text())
	}
	w := New(t, dir, top)
	s := &script{w}
	err := w.settle()
	if err == nil && top.Overlay {
		err = cmp.Or(w.overlay.create(), w.settle())
	}
	preparing := true
	for _, line := range all {
		if preparing && !strings.HasPrefix(line, "run ") && strings.TrimSpace(line) != "" {
			// The log begins at a quarter of a second, so that whole seconds later are far from their ends.
			time.Sleep(time.Until(w.started.Add(time.Since(w.started).Truncate(time.Second) + 2*time.Second)))
			w.events.restart()
			time.Sleep(250 * time.Millisecond)
			preparing = false
		}
		if err == nil {
			err = s.run(line)
		}
	}
	if err != nil {
		w.broken("%v", err)
	}
	return w, w.finish()
}

// parse reads "masters=3 nodes=4 shared seed=2".
func (top *Topology) parse(text string) error {
	for _, word := range strings.Fields(text) {
		key, val, _ := strings.Cut(word, "=")
		n, err := strconv.Atoi(val)
		switch {
		case word == "shared":
			top.Shared = true
		case word == "replicas":
			top.Replicas = true
		case word == "tasks":
			top.Tasks = true
		case word == "overlay":
			top.Overlay = true
		case err != nil:
			return fmt.Errorf("cluster: %q: %w", word, err)
		case key == "masters":
			top.Masters = n
		case key == "nodes":
			top.Nodes = n
		case key == "seed":
			top.Seed = uint64(n)
		default:
			return fmt.Errorf("cluster: %q", word)
		}
	}
	return nil
}

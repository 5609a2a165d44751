package fidelity

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// hold has a program of that name keep a file open, as the redirection says.
func (g *guest) hold(program, redirection string) {
	g.t.Helper()
	g.sh("printf '#!/bin/sh\\nread line </fifo\\n' >/bin/" + program + "; chmod +x /bin/" + program + "; test -p /fifo || mkfifo /fifo; " +
		"exec 7" + redirection + "; setsid " + program + " </dev/null >/dev/null 2>&1 &")
}

// warns expects a command to succeed with a warning that has the text, both for people and in JSON; or with none.
func (g *guest) warns(text string, args ...string) {
	g.t.Helper()
	r, err := c.CLI(g.t.Context(), append(args, "-j")...)
	if err != nil || r.Code != 0 {
		g.t.Fatalf("%v: %+v, %v", args, r, err)
	}
	var docs []struct {
		Warnings    []string             `json:"warnings"`
		Diagnostics []cluster.Diagnostic `json:"warning_diagnostics"`
	}
	if r.Stdout[0] != '[' {
		r.Stdout = "[" + r.Stdout + "]"
	}
	harness.Check(g.t, json.Unmarshal([]byte(r.Stdout), &docs))
	i := slices.IndexFunc(docs[0].Diagnostics, func(d cluster.Diagnostic) bool { return d.Code == cluster.CodeIdentityChanges })
	if (i < 0) != (text == "") || i >= 0 && !strings.Contains(docs[0].Warnings[i], text) {
		g.t.Errorf("%v: the warnings are %q, want %q", args, docs[0].Warnings, text)
	}
	if args[0] == "migrate" || text == "" { // a migration is not repeated
		if !strings.Contains(r.Stderr, text) {
			g.t.Errorf("%v prints %q, want %q", args, r.Stderr, text)
		}
	} else if r, _ = c.CLI(g.t.Context(), args...); !strings.Contains(r.Stderr, text) {
		g.t.Errorf("%v prints %+v, want %q", args, r, text)
	}
}

func TestWritersAreWarnedOf(t *testing.T) {
	g := newGuest(t)
	everywhere := func(text string) {
		t.Helper()
		g.warns(text, "check", g.name)
		g.warns(text, "evacuate", g.node, "--plan")
		g.warns(text, "migrate", g.name, "--dry-run")
		g.warns(text, "migrate", g.name, "--to", g.destination)
		g.node, g.destination = g.destination, g.node
	}
	g.sh("mount -t tmpfs none /run")
	g.hold("reader", "</etc/passwd")
	g.hold("daemon", ">/run/daemon.pid")
	everywhere("")
	g.hold("unheard-of", "<>/data")
	everywhere(`the inode numbers change under files that are open for writing ("/data" by process`)
	g.warns("", "migrate", g.name, "--dry-run", "--mode", "restart")
	g.must("set", g.name, "--allow-inode-change", "yes")
	everywhere("")
}

func TestWritersOnAnImage(t *testing.T) {
	g := newGuest(t, "--layout", "image")
	g.hold("unheard-of", "<>/data")
	g.warns("with --storage", "migrate", g.name, "--dry-run", "--storage", "shared")
	// The source has the loop device that the lab's other nodes would need.
	g.warns(`the device number changes under files that are open for writing ("/data"`, "migrate", g.name, "--to", g.destination)
	g.hold("in-memory", ">/dev/shm/state")
	g.warns("not in a tmpfs", "check", g.name)
}

func TestRebalancingWarnsOfWriters(t *testing.T) {
	for range 4 {
		newGuest(t, "--ram", "256M").hold("unheard-of", "<>/data")
	}
	(&guest{t: t}).warns(`"/data" by process`, "rebalance", "--dry-run")
}

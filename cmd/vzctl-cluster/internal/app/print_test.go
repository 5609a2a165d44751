package app

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestFailedWriteFailsTheCommand(t *testing.T) {
	r, w := io.Pipe()
	r.Close()
	a := &Invocation{Out: w, Quiet: true}
	a.Say("the plan")
	for _, err := range []error{a.Confirmed("Continue?"), a.Answer(nil), a.Result(nil, "done")} {
		if !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("got %v, want the error of the write", err)
		}
	}
}

func TestTextOrDocument(t *testing.T) {
	for asJSON, want := range map[bool]string{false: "CTID  NOTE\n   7  -\nname  a?b\n", true: "{\n  \"n\": 7,\n  \"op\": \"k\"\n}\n"} {
		var out strings.Builder
		a, o := &Invocation{Out: &out, JSON: asJSON}, Order{Op: "k"}
		g := NewGrid(">CTID", "STAGE", "NOTE")
		a.PrintGrid(g) // still empty
		g.HideIf(true, "STAGE")
		g.Add(7, 1, "")
		a.PrintGrid(g)
		err := a.Details(o.Doc(map[string]int{"n": 7}), Rows{{"name", "a\x1bb"}, {"reason", ""}})
		if err != nil || out.String() != want {
			t.Errorf("got %q, %v; want %q", &out, err, want)
		}
	}
}

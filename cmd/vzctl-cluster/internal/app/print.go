package app

import (
	"bufio"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// Print writes text for people to stdout, and nothing with -j. If that fails, so do [Invocation.Answer] and [Invocation.Confirmed].
func (a *Invocation) Print(format string, args ...any) {
	if !a.JSON && a.unwritten == nil {
		_, a.unwritten = fmt.Fprintf(a.Out, format, args...)
	}
}

// Say prints one line, without control characters.
func (a *Invocation) Say(format string, args ...any) {
	a.Print("%s\n", cli.Line(fmt.Sprintf(format, args...)))
}

// Answer ends a command that has printed its text. With -j it prints doc.
func (a *Invocation) Answer(doc any) error {
	if a.JSON {
		return a.Document(doc)
	}
	return a.unwritten
}

// Document prints the one JSON document.
func (a *Invocation) Document(v any) error {
	a.Printed = true
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode answer: %w", err)
	}
	_, err = a.Out.Write(append(b, '\n'))
	return err
}

// Result prints doc with -j, else the line for people.
func (a *Invocation) Result(doc any, format string, args ...any) error {
	if !a.Quiet {
		a.Say(format, args...)
	}
	return a.Answer(doc)
}

// Report ends a command with its last call: it returns that one's error, or else prints the [Invocation.Result].
func (a *Invocation) Report(err error, doc any, format string, args ...any) error {
	if err != nil {
		return err
	}
	return a.Result(doc, format, args...)
}

// Details prints doc with -j, else the rows.
func (a *Invocation) Details(doc any, rows Rows) error {
	a.Print("%s", rows)
	return a.Answer(doc)
}

// Warn prints one line on stderr.
func (a *Invocation) Warn(format string, args ...any) {
	fmt.Fprintln(a.Err, "warning:", cli.Line(fmt.Sprintf(format, args...)))
}

// WarnAll prints each text as a warning.
func (a *Invocation) WarnAll(texts []string) {
	for _, text := range texts {
		a.Warn("%s", text)
	}
}

// Note prints a line on stderr.
func (a *Invocation) Note(format string, args ...any) {
	fmt.Fprintln(a.Err, cli.Line(fmt.Sprintf(format, args...)))
}

// Asks tells whether there is somebody to ask: on a terminal, unless --yes.
func (a *Invocation) Asks() bool { return !a.Yes && IsTerminal(a.In) && IsTerminal(a.Err) }

// Confirmed fails if the operator is asked, and does not say yes.
func (a *Invocation) Confirmed(format string, args ...any) error {
	if !a.Asks() || a.unwritten != nil {
		return a.unwritten
	}
	fmt.Fprint(a.Err, cli.Line(fmt.Sprintf(format, args...))+" [y/N] ")
	answer, _ := bufio.NewReader(a.In).ReadString('\n') // an unreadable answer is not a yes
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return cli.Errorf(cli.Interrupted, "not confirmed; nothing was changed")
	}
	return nil
}

// Brief tells whether to leave details out: a person reads the output, and has not given --verbose.
func (a *Invocation) Brief() bool { return !a.Verbose && IsTerminal(a.Out) }

// Package clienterr is the error of all clients, with its codes and exit codes. Packages client and cli export it.
package clienterr

import (
	"cmp"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/plaintext"
)

// Code is the kind of an error, as printed after "error:" and in the "code" of a JSON error document.
type Code string

// The codes. Each belongs to one exit code.
const (
	Internal       Code = "INTERNAL"
	Usage          Code = "USAGE"
	NotFound       Code = "NOT_FOUND"
	Conflict       Code = "CONFLICT"
	Unreachable    Code = "UNREACHABLE"
	Denied         Code = "DENIED"
	UnknownOutcome Code = "UNKNOWN_OUTCOME"
	Partial        Code = "PARTIAL"
	Findings       Code = "FINDINGS"
	Interrupted    Code = "INTERRUPTED"
)

// ExitCode documents one exit code.
type ExitCode struct {
	Exit int
	Code Code // empty for success
	Text string
}

// ExitCodes is the one table of exit codes: the help, the reference and the program itself use it.
func ExitCodes() []ExitCode {
	return []ExitCode{
		{0, "", "done"},
		{1, Internal, "internal error, or the work was accepted and then failed: the text says which"},
		{2, Usage, "wrong usage or an invalid value: nothing was changed"},
		{3, NotFound, "no such container, node, template, migration or operation"},
		{4, Conflict, "conflict or unmet precondition: nothing was changed (an aborted migration: the container keeps running on the source)"},
		{5, Unreachable, "no master can be reached, or the masters have no quorum; for 'template pull' and 'search' also the image server, and for 'import' the ssh connection"},
		{6, Denied, "not allowed"},
		{7, UnknownOutcome, "the outcome is not known: the text has the operation's key; see 'job show KEY', 'job wait KEY'"},
		{8, Partial, "partly done: the text says what was and what was not (a migration: the container was moved, but had to be restarted or is no longer healthy)"},
		{9, Findings, "verify has found problems: stdout says which, and what to do"},
		{130, Interrupted, "interrupted before any request was sent to the cluster"},
	}
}

// Exit returns the exit code that belongs to c.
func (c Code) Exit() int {
	for _, e := range ExitCodes() {
		if e.Code == c {
			return e.Exit
		}
	}
	return 1
}

// Error is what a command ends with when it is not done.
type Error struct {
	Code      Code
	Message   string
	Op        string // the operation's key, if a mutation was or may have been sent
	Retryable bool   // the same command may well succeed later
	Details   any    // more for the JSON document
	// Status is the code with which a master has refused the call; OK if the error is not a master's.
	Status codes.Code
	// Diagnostic is the cause as data. Decide by it, never by Message.
	Diagnostic cluster.Diagnostic
}

func (e *Error) Error() string { return plaintext.Line(e.Message) }

// Diagnose returns Diagnostic, or else the general one of Code.
func (e *Error) Diagnose() cluster.Diagnostic {
	return cmp.Or(e.Diagnostic, cluster.Diagnostic{Code: cmp.Or(general[e.Code], cluster.CodeFailed)})
}

var general = map[Code]string{
	Usage: cluster.CodeInvalid, NotFound: cluster.CodeUnknownObject, Conflict: cluster.CodeRefused, Unreachable: cluster.CodeUnavailable,
	Denied: cluster.CodeDenied, UnknownOutcome: cluster.CodeUnknownOutcome, Partial: cluster.CodePartial, Interrupted: cluster.CodeCancelled,
}

// Because gives e the diagnostic d, if that has a code, and returns e.
func (e *Error) Because(d cluster.Diagnostic) *Error {
	e.Diagnostic = cmp.Or(d, e.Diagnostic)
	return e
}

// Errorf makes an Error. It takes the diagnostic of an argument that is a [cluster.InvalidError].
func Errorf(c Code, format string, args ...any) *Error {
	e := &Error{Code: c, Message: fmt.Sprintf(format, args...), Retryable: c == Unreachable}
	for _, arg := range args {
		err, _ := arg.(error)
		if invalid, ok := errors.AsType[*cluster.InvalidError](err); ok {
			e.Diagnostic = invalid.Diagnose()
		}
	}
	return e.Because(e.Diagnose())
}

// AsError returns err as an Error; one that is of no known kind is INTERNAL.
func AsError(err error) *Error {
	var e *Error
	if errors.As(err, &e) {
		return e
	}
	return &Error{Code: Internal, Message: err.Error(), Diagnostic: diag.Of(err)}
}

// Partly turns the error of a later step into PARTIAL, unless its outcome is not known. done says what was done before it.
func Partly(err error, done, op string) *Error {
	e := *AsError(err)
	if e.Code != UnknownOutcome {
		e.Message, e.Code, e.Status = done+": "+e.Message, Partial, codes.OK
	}
	e.Op = op
	return &e
}

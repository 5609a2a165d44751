package rpcerr

import (
	"cmp"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Refusal says that a request's preconditions are not met. Nothing was changed.
type Refusal struct {
	Text string
	// Retryable: the cause may pass, such as a full or offline node. Otherwise the request or the configuration has to change.
	Retryable  bool
	Diagnostic cluster.Diagnostic
}

func (r *Refusal) Error() string { return r.Text }

// GRPCStatus makes a Refusal a FAILED_PRECONDITION.
func (r *Refusal) GRPCStatus() *status.Status {
	d := r.Diagnostic
	if r.Retryable {
		d.Code = cmp.Or(d.Code, cluster.CodeRefusedForNow)
	}
	return diag.Status(codes.FailedPrecondition, r.Text, d)
}

// Refuse returns a permanent [Refusal]. The arguments are those of [diag.Say].
func Refuse(format string, args ...any) error {
	return RefuseWith(diag.Say(cluster.CodeRefused, format, args...))
}

// RefuseWith is [Refuse] for a reason that has its code.
func RefuseWith(why diag.Message) error { return &Refusal{why.Text, false, why.Diagnostic} }

// RefuseForNow returns a retryable [Refusal].
func RefuseForNow(format string, args ...any) error {
	why := diag.Say(cluster.CodeRefusedForNow, format, args...)
	return &Refusal{why.Text, true, why.Diagnostic}
}

// Refused reports whether err is a [Refusal].
func Refused(err error) bool {
	var r *Refusal
	return errors.As(err, &r)
}

// Retryable reports whether err is a retryable [Refusal].
func Retryable(err error) bool {
	var r *Refusal
	return errors.As(err, &r) && r.Retryable
}

// Message is the text of err without a gRPC prefix, for storing in a record.
func Message(err error) string { return status.Convert(ToStatus(err)).Message() }

// Reason is [Message] with the diagnostic.
func Reason(err error) diag.Message {
	return diag.Message{Text: Message(err), Diagnostic: diag.Of(ToStatus(err))}
}

// Because returns a [Refusal] with another text, and the diagnostic of its cause. It is retryable if that is.
func Because(cause error, format string, args ...any) error {
	return &Refusal{fmt.Sprintf(format, args...), Retryable(cause), diag.Of(cause)}
}

// InUse refuses an address that is taken.
func InUse(field string, value any, format string, args ...any) error {
	d := cluster.Diagnostic{Code: cluster.CodeInUse}.At(field, fmt.Sprint(value))
	return diag.With(d, Refuse("%s %v: %s", field, value, fmt.Sprintf(format, args...)))
}

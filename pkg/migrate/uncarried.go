package migrate

import (
	"context"
	"regexp"
)

// UncarriedError marks an error of Dump, EndDump or Restore whose cause is the container's state: another attempt would fail alike.
type UncarriedError struct{ Err error }

func (e *UncarriedError) Error() string { return e.Err.Error() }
func (e *UncarriedError) Unwrap() error { return e.Err }

// auditText begins the difference that an audit has found, wherever that is wrapped.
var auditText = regexp.MustCompile(`(?m)(^|: )audit:`)

// markAudit makes an [UncarriedError] of an audit's difference. err is from after the freeze, and may be nil.
func markAudit(ctx context.Context, err error) error {
	if err != nil && ctx.Err() == nil && auditText.MatchString(err.Error()) {
		return &UncarriedError{err}
	}
	return err
}

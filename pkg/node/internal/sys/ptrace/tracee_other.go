//go:build !amd64

package ptrace

import "errors"

// Tracee makes no calls on this architecture.
type Tracee struct{}

func Attach(int) (*Tracee, error)                         { return nil, errors.ErrUnsupported }
func Borrow(int) (*Tracee, error)                         { return nil, errors.ErrUnsupported }
func (*Tracee) Call(uintptr, ...uintptr) (uintptr, error) { return 0, errors.ErrUnsupported }
func (*Tracee) Detach() error                             { return errors.ErrUnsupported }
func (*Tracee) Return() error                             { return errors.ErrUnsupported }

//go:build !amd64

package inject

import "errors"

func (t *Task) attach() error                                { return errors.ErrUnsupported }
func (t *Task) syscall(uintptr, [6]uintptr) (uintptr, error) { return 0, errors.ErrUnsupported }
func (t *Task) resume() error                                { return errors.ErrUnsupported }

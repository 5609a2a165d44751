//go:build !amd64

package wallclock

import "errors"

// Argv needs amd64.
func Argv(string, []string) ([]string, error) { return nil, errors.ErrUnsupported }

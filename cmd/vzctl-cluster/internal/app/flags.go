package app

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
)

// Param is a flag whose text is read by a function.
type Param struct {
	Kind  string
	Parse func(string) error
	Text  string
}

func (p *Param) String() string { return p.Text }

func (p *Param) Type() string { return p.Kind }

// Set implements pflag.Value.
func (p *Param) Set(s string) error {
	p.Text = s
	return p.Parse(s)
}

// Parsed is a flag that stores what parse makes of its text.
func Parsed[T any](typ string, to *T, parse func(string) (T, error)) *Param {
	return &Param{Kind: typ, Parse: func(v string) (err error) { *to, err = parse(v); return err }}
}

// Checked is a flag that stores its text, which check may refuse.
func Checked(typ string, to *string, check func(string) error) *Param {
	return Parsed(typ, to, func(v string) (string, error) { return v, check(v) })
}

// DurationFlag takes a duration above 0, as such or in nanoseconds.
func DurationFlag[T ~int64](to *T) *Param {
	return Parsed("DURATION", to, func(v string) (T, error) { d, err := specflags.ParseDuration(v); return T(d), err })
}

// SizeFlag takes a size. A bare number is bytes.
func SizeFlag(to *uint64) *Param {
	return Parsed("SIZE", to, func(v string) (uint64, error) { return cli.ParseSize(v, cli.Byte) })
}

// Matching is a flag whose value must match a pattern.
func Matching(typ, pattern string, to *string) *Param {
	return &Param{Kind: typ, Parse: func(v string) error {
		if *to = v; !regexp.MustCompile(pattern).MatchString(v) {
			return errors.New("not " + typ)
		}
		return nil
	}}
}

// FirstChanged names a flag of the command's own that was given, other than except.
func FirstChanged(cmd *cobra.Command, except ...string) (name string) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && !slices.Contains(except, f.Name) && name == "" {
			name = f.Name
		}
	})
	return name
}

// OnlyWith refuses the command's own flags that would have no effect beside the named one.
func OnlyWith(cmd *cobra.Command, flag string, allowed ...string) error {
	if other := FirstChanged(cmd, append(allowed, flag, "op-key")...); other != "" {
		return Hinted(cmd, fmt.Sprintf("--%s cannot be combined with --%s", other, flag))
	}
	return nil
}

// UpTo reads a number from 1 to most.
func UpTo[T uint32 | uint64](most T) func(string) (T, error) {
	return func(v string) (T, error) {
		n, err := strconv.ParseUint(v, 10, 32)
		if err != nil || n == 0 || T(n) > most {
			return 0, fmt.Errorf("not a number from 1 to %d", most)
		}
		return T(n), nil
	}
}

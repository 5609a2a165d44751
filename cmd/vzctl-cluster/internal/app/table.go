package app

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
)

// ListFlags are vzlist's flags, which every list has.
type ListFlags struct {
	Standard string // the columns that are shown without -o
	fields   string
	Sort     string
	noHeader bool
	only     bool // just the first column of all, the id
	help     bool // list the columns
}

func (l *ListFlags) Register(f *pflag.FlagSet) {
	f.StringVarP(&l.fields, "output", "o", "", "show these columns, `FIELD,...`")
	f.StringVarP(&l.Sort, "sort", "s", "", "sort by a column, descending with - before it, `[-]FIELD`")
	f.BoolVarP(&l.noHeader, "no-header", "H", false, "no header")
	f.BoolVarP(&l.only, "ids", "1", false, "only the ids, one a line, no header")
	f.BoolVarP(&l.help, "list-fields", "L", false, "list the available columns")
}

// Table prints the rows of get as the flags say. cols are all columns, the first of which is the id.
func Table[T any](a *Invocation, l *ListFlags, cols []cli.Column[T], get func() ([]T, error)) error {
	if l.help {
		return listFields(a, l, cols)
	}
	_, err := choose(l, cols) // a wrong column is found before the cluster is asked
	if err := cmp.Or(err, cli.Sort(nil, cols, cmp.Or(l.Sort, cols[0].Name))); err != nil {
		return err
	}
	rows, err := get()
	if err != nil {
		return err
	}
	chosen, err := choose(l, cols)
	if err := cmp.Or(err, cli.Sort(rows, cols, cmp.Or(l.Sort, cols[0].Name))); err != nil {
		return err
	}
	switch {
	case a.JSON && (l.fields != "" || l.only):
		return a.Document(cli.Objects(chosen, rows))
	case a.JSON:
		return a.Document(append([]T{}, rows...)) // never null
	}
	return cli.Render(a.Out, chosen, rows, !l.noHeader && !l.only)
}

// choose returns the columns to show.
func choose[T any](l *ListFlags, cols []cli.Column[T]) ([]cli.Column[T], error) {
	if l.only {
		id := cols[0]
		id.Right = false // for scripts: no blanks
		return []cli.Column[T]{id}, nil
	}
	return cli.Select(cols, cmp.Or(l.fields, l.Standard))
}

// listFields answers -L.
func listFields[T any](a *Invocation, l *ListFlags, cols []cli.Column[T]) error {
	cols = slices.DeleteFunc(slices.Clone(cols), func(c cli.Column[T]) bool { return c.Hidden })
	help := []cli.Column[cli.Column[T]]{
		{Name: "field", Title: "FIELD", Value: func(c cli.Column[T]) any { return c.Name }},
		{Name: "header", Title: "HEADER", Value: func(c cli.Column[T]) any { return c.Title }},
		{Name: "meaning", Title: "MEANING", Value: func(c cli.Column[T]) any { return c.Help }},
	}
	if a.JSON {
		return a.Document(cli.Objects(help, cols))
	}
	return cli.Render(a.Out, help, cols, !l.noHeader)
}

// TextColumn shows a text.
func TextColumn[T any](name, title, help string, f func(T) string) cli.Column[T] {
	return cli.Column[T]{Name: name, Title: title, Help: help, Value: func(r T) any { return f(r) }}
}

// NumberColumn shows a number, as show writes it unless that is nil.
func NumberColumn[T any](name, title, help string, f func(T) uint64, show func(uint64) string) cli.Column[T] {
	c := cli.Column[T]{Name: name, Title: title, Help: help, Right: true, Value: func(r T) any { return f(r) }}
	if show != nil {
		c.Text = func(r T) string { return show(f(r)) }
	}
	return c
}

// FlagColumn shows yes or no.
func FlagColumn[T any](name, title, help string, f func(T) bool) cli.Column[T] {
	return cli.Column[T]{Name: name, Title: title, Help: help, Value: func(r T) any { return f(r) }, Text: func(r T) string { return YesNo(f(r)) }}
}

// Known leaves a column's cell blank in the rows that lack its figure.
func Known[T any](known func(T) bool, c cli.Column[T]) cli.Column[T] {
	cell := c.Cell
	c.Text = func(r T) string { return When(known(r), cell(r)) }
	return c
}

// Source returns the rows of a list. It may change what l says.
type Source[T any] func(ctx context.Context, args []string, l *ListFlags) ([]T, error)

// Records is the Source whose rows are the answer to one call.
func Records[T, Req any, Resp interface{ GetJson() []byte }](a *Invocation, m client.Method[Req, Resp], req Req) Source[T] {
	return func(ctx context.Context, _ []string, _ *ListFlags) ([]T, error) {
		return client.QueryRecord[[]T](ctx, a.API(), m, req)
	}
}

// Listing makes cmd print the rows that get returns, with the flags of every list.
func Listing[T any](a *Invocation, cmd *cobra.Command, cols []cli.Column[T], standard string, get Source[T]) *cobra.Command {
	l := &ListFlags{Standard: standard}
	l.Register(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return Table(a, l, cols, func() ([]T, error) { return get(cmd.Context(), args, l) })
	}
	return cmd
}

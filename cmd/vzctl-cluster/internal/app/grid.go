package app

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// Grid is a table whose columns the user does not choose.
type Grid struct {
	cols []cli.Column[[]any]
	rows [][]any
}

// NewGrid takes the titles. A column whose title begins with > is aligned to the right.
func NewGrid(titles ...string) *Grid {
	g := &Grid{}
	for i, title := range titles {
		title, right := strings.CutPrefix(title, ">")
		g.cols = append(g.cols, cli.Column[[]any]{Title: title, Right: right, Value: func(row []any) any { return row[i] }})
	}
	return g
}

// Add adds a row, with a cell for each title.
func (g *Grid) Add(cells ...any) { g.rows = append(g.rows, cells) }

// HideIf leaves a column out.
func (g *Grid) HideIf(hide bool, title string) {
	g.cols = slices.DeleteFunc(g.cols, func(c cli.Column[[]any]) bool { return hide && c.Title == title })
}

func (g *Grid) String() string {
	var text strings.Builder
	_ = cli.Render(&text, g.cols, g.rows, g.cols[0].Title != "") // a Builder does not fail
	return text.String()
}

// PrintGrid prints a grid that has rows.
func (a *Invocation) PrintGrid(g *Grid) { a.Print("%s", When(len(g.rows) > 0, g.String())) }

// Rows are "name  value" lines. Those without a value are left out.
type Rows [][2]string

// Add adds a row for each value.
func (r *Rows) Add(name string, values ...string) {
	for _, v := range values {
		*r = append(*r, [2]string{name, v})
	}
}

// AddIf adds a row if it applies.
func (r *Rows) AddIf(applies bool, name, format string, args ...any) {
	r.Add(name, When(applies, fmt.Sprintf(format, args...)))
}

func (r Rows) String() string {
	g := NewGrid("", "")
	for _, row := range r {
		if row[1] != "" {
			g.Add(row[0], row[1])
		}
	}
	return g.String()
}

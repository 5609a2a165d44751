package app

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// LoadText writes what is really used; empty if that is not known.
func LoadText(l *cluster.Load) string {
	if l == nil {
		return ""
	}
	parts := []string{cli.FormatThousandths(l.CPUMilli) + " CPU(s)", cli.HumanSize(l.MemoryBytes) + " of memory", "disk " + cli.HumanSize(l.DiskBps) + "/s",
		"network " + cli.HumanSize(l.NetBps) + "/s"}
	if l.Pressure > 0 {
		parts = append(parts, fmt.Sprintf("processes waited for a CPU %.0f %% of the time", 100*l.Pressure))
	}
	return strings.Join(parts, ", ")
}

// YesNo writes a bool as vzctl does.
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func Nonzero(n uint64, unit string) string {
	return When(n != 0, fmt.Sprint(n)+unit)
}

func Joined(s []string) string { return strings.Join(s, ",") }

// Counts writes "2 running, 1 stopped".
func Counts(m map[string]int) string {
	m = maps.Clone(m)
	maps.DeleteFunc(m, func(_ string, n int) bool { return n == 0 })
	return cmp.Or(strings.Join(Entries(m, "%[2]d %[1]s"), ", "), "none")
}

// Stamp writes a time for people, in their own zone; empty if there is none.
func Stamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05")
}

// OrZero returns the value of an optional member, or the zero value.
func OrZero[T any](p *T) T { return *cmp.Or(p, new(T)) }

// When returns text if it applies. An empty text leaves a cell blank, and a row of [Rows] out.
func When(applies bool, text string) string {
	if applies {
		return text
	}
	return ""
}

// Texts writes each element of a list.
func Texts[T any](list []T, text func(T) string) (all []string) {
	for _, v := range list {
		all = append(all, text(v))
	}
	return all
}

// Title names a container as [cli.Title] does.
func Title(ctid, name string) string { return cli.Title(&cluster.Container{CTID: ctid, Name: name}) }

// Count returns the number of elements that match.
func Count[T any](list []T, match func(T) bool) (n int) {
	for _, v := range list {
		if match(v) {
			n++
		}
	}
	return n
}

// Entries writes a map in the order of its keys. format takes a key and its value.
func Entries[V any](m map[string]V, format string) []string {
	return Texts(slices.Sorted(maps.Keys(m)), func(k string) string { return fmt.Sprintf(format, k, m[k]) })
}

package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// The units of sizes, as vzctl writes them: powers of 1024.
const (
	Byte uint64 = 1 << (10 * iota)
	KiB
	MiB
	GiB
	TiB
)

// Page is the size of a memory page, vzctl's unit P.
const Page = 4 * KiB

// ParseSize is [cluster.ParseSize].
func ParseSize(s string, plain uint64) (uint64, error) { return cluster.ParseSize(s, plain) }

// FormatSize is [cluster.FormatSize].
func FormatSize(n uint64) string { return cluster.FormatSize(n) }

// HumanSize is [cluster.HumanSize].
func HumanSize(n uint64) string { return cluster.HumanSize(n) }

// digits tells whether s is one or more ASCII digits.
func digits(s string) bool { return cluster.AllDigits(s) }

// ParsePair reads "barrier:limit" or one value for both, as vzctl takes them, each with one, and returns the limit: a cgroup has no
// barrier. The barrier must not be above the limit.
func ParsePair(s string, one func(string) (uint64, error)) (uint64, error) {
	b, l, two := strings.Cut(s, ":")
	if !two {
		return one(s)
	}
	barrier, err := one(b)
	if err != nil {
		return 0, fmt.Errorf("barrier: %w", err)
	}
	limit, err := one(l)
	if err != nil {
		return 0, fmt.Errorf("limit: %w", err)
	}
	if barrier > limit {
		return 0, fmt.Errorf("the barrier is above the limit; write barrier:limit")
	}
	return limit, nil
}

// ParseCount reads a whole number. It may be written as 8.0, as programs that know only floats do.
func ParseCount(s string) (uint64, error) {
	if whole, frac, _ := strings.Cut(s, "."); frac != "" && strings.Trim(frac, "0") == "" {
		s = whole
	}
	if !digits(s) {
		return 0, fmt.Errorf("not a number; use digits only")
	}
	n, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		return 0, fmt.Errorf("too large")
	}
	return n, nil
}

// ParseThousandths reads a decimal number with at most three decimals, exactly, and returns a thousand times it.
func ParseThousandths(s string) (uint64, error) {
	whole, frac, point := strings.Cut(s, ".")
	if !digits(whole) || (point && (!digits(frac) || len(frac) > 3)) {
		return 0, fmt.Errorf("not a number with at most three decimals, such as 2 or 0.5")
	}
	return ParseCount(whole + (frac + "000")[:3])
}

// FormatThousandths writes n/1000 exactly.
func FormatThousandths(n uint64) string {
	s := strconv.FormatUint(n/1000, 10)
	if f := n % 1000; f != 0 {
		s += "." + strings.TrimRight(fmt.Sprintf("%03d", f), "0")
	}
	return s
}

// ParseYesNo reads vzctl's yes or no.
func ParseYesNo(s string) (bool, error) {
	switch s {
	case "yes":
		return true, nil
	case "no":
		return false, nil
	}
	return false, fmt.Errorf("not yes or no")
}

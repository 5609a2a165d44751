package cluster

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of [Exclusions], which each container's record repeats.
const (
	MaxExclusions = 32
	MaxExclusion  = 200 // bytes
)

// Exclusions are the paths that a backup leaves out, with all below them, as shell patterns. One that begins with a slash starts at the
// container's root; any other matches at every depth. Records hold a pointer, nil for none, so that they stay comparable.
type Exclusions []string

// ParseExclusions checks and cleans patterns.
func ParseExclusions(patterns []string) (*Exclusions, error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	if len(patterns) > MaxExclusions {
		return nil, &InvalidError{"exclude", patterns[MaxExclusions], fmt.Sprintf("more than %d paths", MaxExclusions), "combine some with *"}
	}
	var out Exclusions
	for _, p := range patterns {
		if why := badExclusion(p); why != "" {
			return nil, &InvalidError{"exclude", p, why, "for example '/var/cache/*', or '*.tmp' for any depth"}
		}
		out = append(out, path.Clean(p))
	}
	return &out, nil
}

func badExclusion(p string) string {
	switch {
	case len(p) > MaxExclusion || !utf8.ValidString(p) || strings.ContainsFunc(p, unicode.IsControl):
		return fmt.Sprintf("not one line of at most %d bytes", MaxExclusion)
	case strings.Trim(p, "/*") == "":
		return "it names nothing, or everything"
	case strings.Contains(p, "**"):
		return "** is not supported"
	case strings.Contains(p, "[!"):
		return "a set is negated with [^"
	}
	for name := range strings.SplitSeq(p, "/") {
		if _, err := path.Match(name, ""); err != nil || name == "." || name == ".." {
			return "not a shell pattern without . and .."
		}
	}
	return ""
}

// List returns the patterns.
func (e *Exclusions) List() []string {
	if e == nil {
		return nil
	}
	return *e
}

// Clone returns a deep copy.
func (e *Exclusions) Clone() *Exclusions {
	if e == nil {
		return nil
	}
	return new(slices.Clone(*e))
}

package rest

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var (
	// refusalRE is the text of a [cluster.InvalidError], which has come over gRPC: what, the quoted value, and the rest.
	refusalRE = regexp.MustCompile(`^([\w -]+) ("(?:[^"\\]|\\.)*"): (.*)$`)
	// leadRE finds the field at the beginning of this package's own messages.
	leadRE = regexp.MustCompile(`^(?:body\.(.+?): |query parameter "?([\w-]+)|([\w.]+): )`)
	// flagRE finds flags. It also matches quoted values and commands, so that the flags in them stay.
	flagRE = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(?:^|\s)'[^']*'|--[a-z][a-z-]*`)
	// exampleRE finds a value in the command line's notation.
	exampleRE = regexp.MustCompile(`(for example|such as|give a unit, as in) (?:--[a-z-]+ |[a-z]+=)?([0-9][\w.]*)`)
)

// explain words an error for a client of this route. The masters' messages name the command line's flags, and give examples in its units.
func (c *call) explain(err error) *Problem {
	p := *problemOf(err)
	wrong := p.Status == http.StatusBadRequest
	if !wrong && !strings.Contains(p.Detail, "--") {
		return &p
	}
	all := c.knownFields()
	if m := refusalRE.FindStringSubmatch(p.Detail); wrong && m != nil {
		got, _ := strconv.Unquote(m[2]) // the expression has matched a quoted string
		if f, ok := c.culprit(all, m[1], got); ok {
			p.Field, p.Detail = f.path, fmt.Sprintf("%s %s: %s", f.path, m[2], inUnit(m[3], f.unit))
		}
	}
	if m := leadRE.FindStringSubmatch(p.Detail); wrong && m != nil && p.Field == "" {
		if p.Field = m[1] + m[2]; slices.ContainsFunc(all, func(f field) bool { return f.path == m[3] }) {
			p.Field = m[3]
		}
	}
	p.Detail = flagRE.ReplaceAllStringFunc(p.Detail, func(match string) string {
		if flag, ok := strings.CutPrefix(match, "--"); ok {
			if f, ok := fieldCalled(all, flag, ""); ok {
				return "`" + f.path + "`"
			}
		}
		return match
	})
	return &p
}

// culprit finds the field or parameter that a refusal is about.
func (c *call) culprit(all []field, what, got string) (field, bool) {
	for _, w := range c.route.wild {
		if c.req.PathValue(w.name) == got && (strings.HasPrefix(what, w.name) || w.field != nil && what == memberName(w.field)) {
			return field{path: w.name}, true
		}
	}
	switch what {
	case "operation key":
		return field{path: keyHeader}, true
	case "page_size":
		return field{path: what}, true
	case "parameter": // its path is the value
		i := slices.IndexFunc(all, func(f field) bool {
			return f.sent != nil && (f.path == "spec."+got || f.name == "field" && f.sent == got)
		})
		if i < 0 {
			return field{}, false
		}
		return all[i], true
	}
	return fieldCalled(all, what, got)
}

// inUnit rewrites the examples in a text as JSON has them.
func inUnit(text, unit string) string {
	return exampleRE.ReplaceAllStringFunc(text, func(match string) string {
		m := exampleRE.FindStringSubmatch(match)
		var value any = m[2]
		var err error
		switch unit {
		case "":
			return match
		case "bytes", "bytes/s":
			value, err = cluster.ParseSize(m[2], 1)
		case "bits/s":
			value, err = cluster.ParseRate(m[2])
		case "millicpu":
			var cpus float64
			cpus, err = strconv.ParseFloat(m[2], 64)
			value = int64(cpus * 1000)
		case "nanoseconds":
			var d time.Duration
			d, err = time.ParseDuration(m[2])
			value = d.Nanoseconds()
		}
		if err != nil {
			return match
		}
		return fmt.Sprint(strings.Replace(m[1], "give a unit, as in", "for example", 1), " ", value)
	})
}

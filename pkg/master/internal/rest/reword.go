package rest

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// These translate the notation in a text for people. Nothing else in an answer depends on them.
var (
	// flagRE finds flags. It also matches quoted values and commands, so that the flags in them stay.
	flagRE = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(?:^|\s)'[^']*'|--[a-z][a-z-]*`)
	// exampleRE finds a value in the command line's notation.
	exampleRE = regexp.MustCompile(`(for example|such as|give a unit, as in) (?:--[a-z-]+ |[a-z]+=)?([0-9][\w.]*)`)
)

// actionRoutes has the routes of the operations that errors suggest.
var actionRoutes = map[string]string{
	"check": "GET /v1/containers/{}/check", "console": "GET /v1/containers/{}/console", "copies": "GET /v1/containers/{}/copies",
	"migrate": "POST /v1/containers/{}/migrate", "resume": "POST /v1/containers/{}/start", "set": "PATCH /v1/containers/{}",
	"show": "GET /v1/containers/{}", "node recover": "GET /v1/nodes/{}/recovery", "restore": "POST /v1/nodes/{}/restore",
	"stop": "POST /v1/containers/{}/stop", "start": "POST /v1/containers/{}/start", "failover": "POST /v1/containers/{}/failover",
	"security-group show": "GET /v1/security-groups/{}", "network show": "GET /v1/networks/{}", "network set": "PATCH /v1/networks/{}", "job list": "GET /v1/jobs",
	"migrations": "GET /v1/migrations/{}", "node show": "GET /v1/nodes/{}",
}

// explain words an error for a client of this route. The masters' messages name the command line's flags, and give examples in its units.
func (c *call) explain(err error) *Problem {
	p := *problemOf(err)
	p.Next = strings.Replace(actionRoutes[p.Diagnostic.Action.Operation], "{}", url.PathEscape(p.Diagnostic.Action.Object.Name), 1)
	if p.Diagnostic.Code == cluster.CodeNotGranted {
		grants, _ := json.Marshal(strings.Split(p.Diagnostic.Value, "\n")) // they are strings
		asked, _, _ := strings.Cut(p.Detail, importer.GrantAdvice+"--grant ")
		p.Field, p.Detail = "grant", asked+importer.GrantAdvice+"`grant`: "+string(grants)
		return &p
	}
	if p.Diagnostic.Field == "" && !strings.Contains(p.Detail, "--") {
		return &p
	}
	all := c.knownFields()
	if d := p.Diagnostic; d.Field != "" {
		if f, ok := c.culprit(all, d.Field, d.Value); ok {
			p.Field = f.path
			if rest, ok := strings.CutPrefix(p.Detail, d.Field+" "); ok {
				p.Detail = f.path + " " + inUnit(rest, f.unit)
			}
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

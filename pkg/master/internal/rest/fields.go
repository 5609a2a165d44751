package rest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// field is a member of a route's body, or one of its query parameters.
type field struct {
	path string // as in spec.volumes[0].mp; without indexes unless it was sent
	name string // the last member of the path
	unit string
	sent any
}

// synonyms has the names in JSON of what the masters' messages call otherwise. [cluster.Params] has those of a spec.
var synonyms = map[string][]string{
	"CTID": {"name", "as", "clones"}, "UTC offset": {"utc_offset_seconds"}, "backup": {"id"}, "certificate request": {"csr"},
	"command": {"argv"}, "count": {"clones"}, "duration": {"ttl_ns"}, "fallback": {"overrides"}, "gain": {"min_gain"},
	"health check time": {"min_healthy_ns", "health_timeout_ns"}, "host directory": {"source"}, "ipadd": {"addresses"},
	"label": {"set", "remove"}, "labels": {"set"}, "mount point": {"mp"}, "name": {"rename", "alias", "as", "clones"},
	"nat-address": {"nat_addresses"}, "range": {"first", "last"}, "smtp": {"smtp_server"}, "snapshot name": {"snapshot"}, "subnet": {"prefix"},
}

// knownFields lists all that the route takes, each followed by its values in the request.
func (c *call) knownFields() (all []field) {
	var walk func(f field, schema *huma.Schema)
	walk = func(f field, schema *huma.Schema) {
		if unit, ok := schema.Extensions[unitKey].(string); ok {
			f.unit = unit
		}
		all, schema = append(all, f), resolved(c.server.def.inputs, schema)
		if list, _ := f.sent.([]any); schema.Items != nil {
			for i, element := range list[:min(len(list), maxNamedElements)] {
				walk(field{fmt.Sprintf("%s[%d]", f.path, i), f.name, f.unit, element}, schema.Items)
			}
		}
		members, _ := f.sent.(object)
		for _, name := range slices.Sorted(maps.Keys(schema.Properties)) {
			walk(field{path: strings.TrimPrefix(f.path+"."+name, "."), name: name, sent: members[name]}, schema.Properties[name])
		}
	}
	if c.route.body != nil {
		var body any
		_ = decodeExactly(c.sent, &body) // without it the fields are still known
		walk(field{sent: body}, c.route.body)
		return all[1:]
	}
	for _, f := range c.route.open {
		all = append(all, field{path: memberName(f), name: memberName(f)})
	}
	return all
}

// maxNamedElements bounds the search for the element of a list that an error is about.
const maxNamedElements = 64

// fieldCalled finds what a master calls what. Of several, it takes the one that was sent with the value got, else any that was sent.
func fieldCalled(all []field, what, got string) (field, bool) {
	snake := strings.ReplaceAll(what, "-", "_")
	names := append([]string{snake, snake + "s", snake + "_ns"}, synonyms[what]...)
	var param string
	if i := slices.IndexFunc(specParams, func(p cluster.Param) bool { return p.Flag == what }); i >= 0 {
		param = "spec." + specParams[i].Field
	}
	best, bestRank := field{}, 0
	for _, f := range all {
		rank := 0
		switch {
		case f.path == param:
			rank = 3
		case slices.Contains(names, f.name) && !strings.HasPrefix(f.path, "spec.unlimited."):
			rank = 1
			if f.name == snake {
				rank = 2
			}
		default:
			continue
		}
		if f.sent != nil {
			rank += 4
			if fmt.Sprint(f.sent) == got {
				rank += 8
			}
		}
		if rank > bestRank {
			best, bestRank = f, rank
		}
	}
	return best, bestRank > 0
}

var specParams = cluster.Params()

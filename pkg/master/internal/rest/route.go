package rest

import (
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// object is a JSON object.
type object = map[string]any

// route is one operation of the API.
type route struct {
	verb, path, name, summary string

	fixed  object              // fields of the request that the route sets
	hidden []string            // fields that a client cannot set
	single bool                // the answer is the first of a list or of a stream
	record bool                // the answer is the field `json` alone
	adjust func(fields object) // completes what the client has sent
	handler

	// The rest is set by resolve.
	method protoreflect.MethodDescriptor
	rule   *auth.Rule
	wild   []wildcard
	open   []protoreflect.FieldDescriptor // what is left for the query or the body
	paged  bool
	body   *huma.Schema // nil: none is taken
}

// wildcard is a part of the path, and the field that it fills.
type wildcard struct {
	name  string
	field protoreflect.FieldDescriptor // nil: the handler reads it
}

// handler serves a route. One that is more than a call with JSON in and out has its own.
type handler struct {
	// raw: the request and the answer are not those of the method.
	raw      bool
	describe func(s *schemas, r *route, op *huma.Operation) // may be nil
	serve    func(c *call) (answer any, err error)          // without an answer it has sent its own
}

// composite is a handler for work that takes several calls. It has checked the caller, and counts as an open stream.
func composite(describe func(*schemas, *route, *huma.Operation), serve func(*call) (any, error)) handler {
	return handler{raw: true, describe: describe, serve: func(c *call) (any, error) {
		if err := c.admit(); err != nil {
			return nil, err
		}
		if err := c.stayOpen(); err != nil {
			return nil, err
		}
		return serve(c)
	}}
}

// exchange is a [composite] that takes an In and answers with an Out.
func exchange[In, Out any](serve func(*call, In) (Out, error)) handler {
	return composite(func(s *schemas, r *route, op *huma.Operation) {
		jsonBody[In](s, r, op)
		jsonAnswer[Out](s, r, op)
	}, func(c *call) (any, error) {
		in, err := bodyOf[In](c)
		if err != nil {
			return nil, err
		}
		return serve(c, in)
	})
}

// jsonBody describes a route that takes a T.
func jsonBody[T any](s *schemas, r *route, op *huma.Operation) {
	r.body = s.in.Schema(reflect.TypeFor[T](), true, "")
	op.RequestBody = &huma.RequestBody{Content: content(mediaJSON, r.body)}
}

// jsonAnswer describes a route that answers with a T.
func jsonAnswer[T any](s *schemas, _ *route, op *huma.Operation) {
	op.Responses["200"].Content = content(mediaJSON, s.out.Schema(reflect.TypeFor[T](), true, ""))
}

// bodyOf reads the body of a route that [jsonBody] describes.
func bodyOf[T any](c *call) (body T, err error) {
	if _, err := c.query(); err != nil {
		return body, err
	}
	err = c.readBody(&body)
	return body, err
}

type option func(*route)

func to(pattern, method, summary string, options ...option) *route {
	r := &route{name: method, summary: summary, fixed: object{}, handler: handler{serve: (*call).plain}}
	r.verb, r.path, _ = strings.Cut(pattern, " ")
	for _, o := range options {
		o(r)
	}
	return r
}

func with(field string, value any) option { return func(r *route) { r.fixed[field] = value } }
func without(fields ...string) option {
	return func(r *route) { r.hidden = append(r.hidden, fields...) }
}
func adjust(f func(object)) option { return func(r *route) { r.adjust = f } }
func custom(h handler) option      { return func(r *route) { r.handler = h } }
func recordOnly(r *route)          { r.record = true }
func single(r *route)              { r.single = true }

var wildcardRE = regexp.MustCompile(`\{(\w+)\}`)

// resolve finds the route's method, and decides where each field of its request comes from.
func (r *route) resolve(rules []*auth.Rule) error {
	r.method = vzpb.File_cluster_proto.Services().ByName("Cluster").Methods().ByName(protoreflect.Name(r.name))
	i := slices.IndexFunc(rules, func(rule *auth.Rule) bool { return rule.Method == r.fullMethod() })
	if i < 0 || rules[i].User == "" {
		return fmt.Errorf("%s is no method for users", r.name)
	}
	r.rule = rules[i]
	fields := r.method.Input().Fields()
	taken := slices.Concat(r.hidden, slices.Collect(maps.Keys(r.fixed)), []string{"op_key", "page"})
	for _, m := range wildcardRE.FindAllStringSubmatch(r.path, -1) {
		w := wildcard{name: m[1]}
		for _, name := range []string{w.name, w.name + "s", "name", "id"} {
			if w.field = fields.ByName(protoreflect.Name(name)); w.field != nil {
				taken = append(taken, name)
				break
			}
		}
		if w.field == nil && !r.raw {
			return fmt.Errorf("no field of %s takes {%s}", r.method.Input().Name(), w.name)
		}
		r.wild = append(r.wild, w)
	}
	if r.single || r.raw {
		return nil
	}
	r.paged = fields.ByName("page") != nil
	r.open = slices.DeleteFunc(fieldsOf(r.method.Input()), func(f protoreflect.FieldDescriptor) bool { return slices.Contains(taken, string(f.Name())) })
	return nil
}

func (r *route) fullMethod() string { return "/" + vzpb.Cluster_ServiceDesc.ServiceName + "/" + r.name }
func (r *route) hasBody() bool      { return r.verb != http.MethodGet && r.verb != http.MethodDelete }

// keyed tells whether the route takes an idempotency key.
func (r *route) keyed() bool {
	return r.verb != http.MethodGet && r.method.Input().Fields().ByName("op_key") != nil
}

// startOnBoot gives a new container the default of the command line.
func startOnBoot(fields object) {
	if spec, ok := fields["spec"].(object); ok && spec["onboot"] == nil {
		spec["onboot"] = true
	}
}

// patch lists in `fields` the paths of what the client has sent under key: only those are changed.
func patch(key string) func(object) {
	return func(fields object) {
		if fields[key] == nil {
			fields[key] = object{}
		}
		fields["fields"] = pathsIn("", fields[key])
	}
}

// pathsIn lists the members of an object, and those of the groups of parameters in it.
func pathsIn(prefix string, v any) (out []string) {
	o, _ := v.(object)
	for _, name := range slices.Sorted(maps.Keys(o)) {
		_, isParam := cluster.ParamOf(prefix + name)
		if _, nested := o[name].(object); nested && !isParam {
			out = append(out, pathsIn(prefix+name+".", o[name])...)
		} else {
			out = append(out, prefix+name)
		}
	}
	return out
}

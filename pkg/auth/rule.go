package auth

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Rule is what one method says of itself in proto/*.proto; see access.proto for the meaning.
type Rule struct {
	Method  string       // "/vz.v1.Cluster/Status"
	User    cluster.Role // the least role; empty: no user may
	Master  bool
	Node    bool
	Anyone  bool
	Changes vzpb.Access_Changes
	Self    string // path of the field in which masters and agents may name only themselves; empty: none

	self   path
	object path
	op     path // of the operation key, if there is one
	log    []path
}

// Name is the method's name without its service, for messages.
func (r *Rule) Name() string { return r.Method[strings.LastIndexByte(r.Method, '/')+1:] }

// Recorded tells whether calls are written into the audit log.
func (r *Rule) Recorded() bool { return r.Changes != vzpb.Access_NOTHING }

// roles are the values of the option.
var roles = map[vzpb.Access_Role]cluster.Role{
	vzpb.Access_NO_USER: "", vzpb.Access_VIEWER: cluster.RoleViewer, vzpb.Access_OPERATOR: cluster.RoleOperator, vzpb.Access_ADMIN: cluster.RoleAdmin,
}

// Table returns the rule of every method of every service of vzcluster, by service and in the order of the file. It fails if one has
// no rule, or one that makes no sense.
func Table() ([]*Rule, error) {
	var table []*Rule
	var bad []string
	protoregistry.GlobalFiles.RangeFilesByPackage(vzpb.File_access_proto.Package(), func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				r, err := ruleOf(methods.Get(j))
				if err != nil {
					bad = append(bad, err.Error())
				}
				table = append(table, r)
			}
		}
		return true
	})
	if len(bad) > 0 {
		slices.Sort(bad)
		return nil, fmt.Errorf("access rules: %s", strings.Join(bad, "; "))
	}
	slices.SortStableFunc(table, func(a, b *Rule) int { return strings.Compare(service(a.Method), service(b.Method)) })
	return table, nil
}

func service(method string) string { return method[:strings.LastIndexByte(method, '/')] }

// ruleOf reads a method's rule.
func ruleOf(m protoreflect.MethodDescriptor) (*Rule, error) {
	name := fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
	a := declared.Of(m).Access
	if a == nil {
		return nil, fmt.Errorf("%s has none: say in its .proto who may call it (option (access), see access.proto)", name)
	}
	role, known := roles[a.User]
	r := &Rule{Method: name, User: role, Master: a.Master, Node: a.Node, Anyone: a.Anyone, Changes: a.Changes, Self: a.Self}
	switch {
	case !known:
		return nil, fmt.Errorf("%s: no such role: %v", name, a.User)
	case a.Changes == vzpb.Access_UNSAID:
		return nil, fmt.Errorf("%s does not say whether it changes anything", name)
	case role == "" && !a.Master && !a.Node && !a.Anyone:
		return nil, fmt.Errorf("%s is for nobody", name)
	}
	err := declared.Of(m).Check()
	pathOf := func(text string) (p path) {
		if err == nil {
			p, err = newPath(m.Input(), text)
		}
		return p
	}
	if a.Self != "" {
		r.self = pathOf(a.Self)
	}
	if a.Object != "" {
		r.object = pathOf(a.Object)
	}
	for _, text := range a.Log {
		r.log = append(r.log, pathOf(text))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	// The operation key is beside the name of the object, in a stream's header, too.
	r.op, _ = newPath(m.Input(), a.Object[:strings.LastIndexByte(a.Object, '.')+1]+"op_key")
	return r, nil
}

package api

import (
	"bytes"
	"context"
	"encoding/json"
	"regexp"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Every answer passes through here, so that no method and no record that embeds a spec can forget to keep variables from viewers.

// envRE matches a list of variables in JSON as the masters encode it. Inside a string its quotes would be escaped.
var envRE = regexp.MustCompile(`"env":\[(?:"(?:[^"\\]|\\.)*",?)+\]`)

const envKey = `"env":`

func seesSecrets(ctx context.Context) bool {
	return auth.Require(ctx, cluster.RoleOperator, "this answer has the values of variables") == nil
}

func hideUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	answer, err := next(ctx, req)
	return forCaller(ctx, answer), err
}

func hideStream(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return next(srv, hidingStream{ss})
}

type hidingStream struct{ grpc.ServerStream }

func (s hidingStream) SendMsg(m any) error { return s.ServerStream.SendMsg(forCaller(s.Context(), m)) }

// forCaller returns an answer as its caller may see it. Others may share the original.
func forCaller(ctx context.Context, answer any) any {
	m, ok := answer.(proto.Message)
	if !ok {
		return answer
	}
	found := false
	eachRecord(m.ProtoReflect(), func(record []byte, _ func([]byte)) { found = found || bytes.Contains(record, []byte(envKey)) })
	if !found || seesSecrets(ctx) {
		return answer
	}
	m = proto.Clone(m)
	eachRecord(m.ProtoReflect(), func(record []byte, replace func([]byte)) { replace(envRE.ReplaceAllFunc(record, onlyNames)) })
	return m
}

// eachRecord visits the fields with JSON in a message, and in the messages that it has.
func eachRecord(m protoreflect.Message, visit func(record []byte, replace func([]byte))) {
	for f, v := range m.Range {
		one := func(v protoreflect.Value, set func(protoreflect.Value)) {
			if f.Message() != nil {
				eachRecord(v.Message(), visit)
			} else {
				visit(v.Bytes(), func(b []byte) { set(protoreflect.ValueOfBytes(b)) })
			}
		}
		switch {
		case f.IsMap() || f.Message() == nil && (f.Kind() != protoreflect.BytesKind || !strings.HasSuffix(string(f.Name()), "json")):
		case f.IsList():
			for i := range v.List().Len() {
				one(v.List().Get(i), func(next protoreflect.Value) { v.List().Set(i, next) })
			}
		default:
			one(v, func(next protoreflect.Value) { m.Set(f, next) })
		}
	}
}

func onlyNames(member []byte) []byte {
	var env []string
	_ = json.Unmarshal(bytes.TrimPrefix(member, []byte(envKey)), &env) // what cannot be read is left out
	for i, v := range env {
		env[i] = cluster.EnvName(v)
	}
	names, _ := json.Marshal(env) // they are strings
	return append([]byte(envKey), names...)
}

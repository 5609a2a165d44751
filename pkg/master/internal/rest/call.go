package rest

import (
	"context"
	"net/http"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// call is one request to a route.
type call struct {
	http.ResponseWriter
	control *http.ResponseController
	req     *http.Request
	server  *Server
	route   *route
	peer    identity.Peer
	who     *vzpb.GetCallerResponse // once it is known
	sent    []byte                  // the JSON body, once it has been read
	fields  object                  // the request of the route's method, by the names in JSON; nil for a raw route
	release func()                  // gives up the place among the open streams, if it has one
	// ctx names the peer to the Cluster service. A call made without it would have the master's own rights.
	ctx context.Context
}

func (s *Server) serve(r *route) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		peer, err := claimed(req)
		if err != nil {
			fail(w, err)
			return
		}
		md := metadata.MD{}
		auth.Forward(identity.NewContext(context.Background(), peer), md)
		ctx, cancel := context.WithCancel(release.Announce(metadata.NewOutgoingContext(req.Context(), md)))
		defer cancel()
		c := &call{ResponseWriter: w, control: http.NewResponseController(w), req: req, server: s, route: r, peer: peer, ctx: ctx, release: func() {}}
		if err := c.run(); err != nil {
			fail(w, c.explain(err))
			c.linger()
		}
	}
}

// run reads the request, has it served, and sends the answer.
func (c *call) run() (err error) {
	defer func() { c.release() }()
	if !c.route.raw {
		if c.fields, err = c.readFields(); err != nil {
			return err
		}
	}
	answer, err := c.route.serve(c)
	if err != nil || answer == nil {
		return err
	}
	return write(c.ResponseWriter, http.StatusOK, mediaJSON, answer)
}

// claimed is who the request says it is from: by its bearer token, else its cookie, else its certificate. The leader checks the claim.
func claimed(req *http.Request) (identity.Peer, error) {
	token, given := "", false
	if header := req.Header.Get("Authorization"); header != "" {
		if scheme, rest, _ := strings.Cut(header, " "); strings.EqualFold(scheme, "Bearer") {
			token = rest
		}
		given = true
	} else if cookie, err := req.Cookie(cookieName(req)); err == nil {
		token, given = cookie.Value, true
	}
	if b, ok := identity.ParseBearer(token); ok {
		return b.Peer(), nil
	} else if given {
		return identity.Peer{}, status.Error(codes.Unauthenticated, "that is not an API token; send 'Authorization: Bearer vzt1.USER.SECRET', copied whole")
	}
	if req.TLS != nil && len(req.TLS.VerifiedChains) > 0 {
		if p, err := identity.PeerOf(req.TLS.PeerCertificates[0]); err == nil && p.Kind == identity.User {
			return p, nil
		}
	}
	return identity.Peer{}, status.Error(codes.Unauthenticated, "the request has neither a token nor a user's certificate; 'vzctl-cluster api-token create' creates a token")
}

// caller has the leader check the request's claim.
func (c *call) caller() (_ *vzpb.GetCallerResponse, err error) {
	if c.who == nil {
		c.who, err = client.Query(c.ctx, c.server.cfg.Client, vzpb.ClusterClient.GetCaller, &vzpb.GetCallerRequest{})
	}
	return c.who, err
}

// admit refuses a caller who may not use the route, before any work is done for them. The refusal comes from the method itself, which
// audits it.
func (c *call) admit() error {
	who, err := c.caller()
	if err != nil || cluster.Role(who.Role).Includes(c.route.rule.User) {
		return err
	}
	fields := object{}
	switch name := c.req.PathValue("container"); {
	case c.route.name == "Exec":
		fields["start"] = object{"name": name}
	case name != "":
		fields["name"] = name
	}
	_, _, err = c.open(fields)
	if status.Code(err) != codes.PermissionDenied { // the role has changed meanwhile
		return status.Error(codes.Unavailable, "your role could not be checked; send the request again")
	}
	return err
}

// plain serves a route that needs no handler of its own.
func (c *call) plain() (any, error) {
	if !c.route.streams() {
		return c.invoke()
	}
	return nil, c.follow(func(m protoreflect.Message) ([]event, error) {
		data, err := render(m)
		return []event{{data: data}}, err
	})
}

// invoke calls the route's method and renders its answer.
func (c *call) invoke() (object, error) {
	r := c.route
	if r.method.IsStreamingServer() {
		first, _, err := c.open(c.fields)
		if err != nil {
			return nil, err
		}
		return render(first)
	}
	out := dynamicpb.NewMessage(r.method.Output())
	if err := c.invokeInto(out); err != nil {
		return nil, err
	}
	if r.record {
		return render(out, r.method.Output().Fields().ByName("json"))
	}
	if !r.single {
		return render(out)
	}
	list := out.Get(listOf(r.method.Output())).List()
	if list.Len() == 0 {
		return nil, status.Errorf(codes.NotFound, "%.200s: unknown", c.req.URL.Path)
	}
	return render(list.Get(0).Message())
}

func (c *call) invokeInto(out proto.Message) error {
	in, err := message(c.route.method.Input(), c.fields)
	if err != nil {
		return err
	}
	return c.server.cfg.Cluster.Invoke(c.ctx, c.route.fullMethod(), in, out)
}

// open calls a method that streams its answers, and waits for the first.
func (c *call) open(fields object) (first protoreflect.Message, next func() (protoreflect.Message, error), err error) {
	in, err := message(c.route.method.Input(), fields)
	if err != nil {
		return nil, nil, err
	}
	stream, err := c.server.cfg.Cluster.NewStream(c.ctx, &grpc.StreamDesc{ServerStreams: true}, c.route.fullMethod())
	if err != nil {
		return nil, nil, err
	}
	_, _ = stream.SendMsg(in), stream.CloseSend() // their errors show at RecvMsg
	next = func() (protoreflect.Message, error) {
		out := dynamicpb.NewMessage(c.route.method.Output())
		return out, stream.RecvMsg(out)
	}
	first, err = next()
	return first, next, err
}

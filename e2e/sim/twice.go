package sim

import (
	"context"
	"reflect"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Between two hosts messages can come twice, and the second time behind later ones: as if whoever sent them had not been sure and had tried again.
// A connection never does that by itself, but what is built on several of them may. The frames of a transfer are spared: their order is what they
// mean, and its loss would only be noticed at the end, as damage.

// setTwice has all messages between a host and others come twice, or once.
func (n *network) setTwice(a string, others []string, yes bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range others {
		n.twice[link{a, b}], n.twice[link{b, a}] = yes, yes
	}
}

func (n *network) isTwice(l link) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.twice[l]
}

// repeated are the options of a connection over l.
func (n *network) repeated(l link) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if check, ok := req.(*vzpb.NodeCheckRequest); ok && n.unchecked.Load() {
				<-ctx.Done()
			} else if delay := n.checkDelay.Load(); ok && check.Ctid != "" && delay > 0 {
				_ = wait.Sleep(ctx, time.Duration(delay)) // the call fails
			}
			if n.isTwice(l) {
				_ = call(ctx, method, req, reflect.New(reflect.TypeOf(reply).Elem()).Interface(), conn, opts...) // this answer is lost
			}
			return call(ctx, method, req, reply, conn, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			s, err := open(ctx, d, conn, method, opts...)
			if err != nil || method != vzpb.Session_Session_FullMethodName {
				return s, err
			}
			return &repeatedStream{ClientStream: s, net: n, link: l}, nil
		}),
	}
}

// repeatedStream sends and delivers a message again after the next one.
type repeatedStream struct {
	grpc.ClientStream
	net  *network
	link link

	sent     proto.Message // goes out again; nil: nothing does
	received proto.Message
	next     proto.Message // is delivered again now
}

// SendMsg implements [grpc.ClientStream].
func (s *repeatedStream) SendMsg(m any) error {
	if err := s.ClientStream.SendMsg(m); err != nil {
		return err
	}
	again := s.sent
	s.sent = nil
	if again != nil {
		return s.ClientStream.SendMsg(again)
	}
	if s.net.isTwice(s.link) {
		s.sent = proto.Clone(m.(proto.Message))
	}
	return nil
}

// RecvMsg implements [grpc.ClientStream].
func (s *repeatedStream) RecvMsg(m any) error {
	to := m.(proto.Message)
	if s.next != nil {
		proto.Merge(to, s.next)
		s.next = nil
		return nil
	}
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}
	again := s.received
	s.received = nil
	if again != nil {
		s.next = again
	} else if s.net.isTwice(s.link) {
		s.received = proto.Clone(to)
	}
	return nil
}

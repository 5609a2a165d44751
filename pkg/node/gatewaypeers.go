package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	// overdue is how long after the last renewal of its lease a gateway turns to its witnesses.
	overdue = 2500 * time.Millisecond
	// askEvery is the time between two rounds of that, and the most that one takes.
	askEvery = 2 * time.Second
	// fetchTimeout bounds the transfer of connections, during which no gateway answers.
	fetchTimeout = 5 * time.Second
	// maxConnectionBytes bounds it too: that is about a million entries.
	maxConnectionBytes = 256 << 20
)

// witnessWord is what a gateway's witnesses have promised.
type witnessWord struct {
	epoch uint64 // it counts for no other, which may have other witnesses
	asked time.Duration
	until time.Duration
}

// promiseEnd is when a promise that is given now has certainly ended on the gateway's clock too.
func promiseEnd(now time.Duration) time.Duration {
	return now + cluster.GatewayPromise*101/100 + time.Second
}

func (k *keeper) promiseEnds() []time.Duration { return slices.Collect(maps.Values(k.promises)) }

// promisedToOthers tells whether an earlier gateway may still count on this witness. g.mu is held.
func (k *keeper) promisedToOthers(now time.Duration) bool {
	maps.DeleteFunc(k.promises, func(_ uint64, end time.Duration) bool { return end <= now })
	for epoch := range k.promises {
		if epoch < k.want.Network.Role.Since {
			return true
		}
	}
	return false
}

// witnessed returns until when the witnesses let this gateway answer. It asks them only while the lease is not being renewed.
func (k *keeper) witnessed(ctx context.Context, n cluster.NodeNetwork, lease time.Duration) time.Duration {
	g, now := k.g, k.g.a.cfg.Clock()
	if k.vouched.epoch != n.Role.Epoch {
		k.vouched = witnessWord{epoch: n.Role.Epoch, asked: now - askEvery}
	}
	g.mu.Lock()
	leased := lease == g.lease && now-g.renewed < min(overdue, lease-now)
	g.mu.Unlock()
	if leased || now-k.vouched.asked < askEvery {
		return k.vouched.until
	}
	k.vouched.asked = now
	ctx, cancel := context.WithTimeout(ctx, askEvery)
	defer cancel()
	go func() { // the lease is back, or there is a new order
		select {
		case <-k.news:
			k.poke()
			cancel()
		case <-ctx.Done():
		}
	}()
	answers := make(chan error, len(n.Role.Witnesses))
	for _, name := range n.Role.Witnesses {
		go func() {
			answers <- g.call(n, name, func(c vzpb.NodeClient) error {
				_, err := c.VouchForGateway(ctx, &vzpb.GatewayRequest{NetworkId: n.ID, Epoch: n.Role.Epoch})
				return err
			})
		}()
	}
	missing := cluster.WitnessesToKeep(len(n.Role.Witnesses))
	for range n.Role.Witnesses {
		if <-answers != nil {
			continue
		}
		if missing--; missing == 0 {
			k.vouched.until = now + cluster.GatewayPromise
			break
		}
	}
	return k.vouched.until
}

// call reaches the agent of a node that the role names.
func (g *gateways) call(n cluster.NodeNetwork, node string, f func(vzpb.NodeClient) error) error {
	conn, err := g.a.cfg.Dial(n.Contacts[node], g.a.cfg.Identity.Client(identity.ServerName(identity.Node, node)))
	if err != nil {
		return err
	}
	defer conn.Close()
	return f(vzpb.NewNodeClient(conn))
}

// asked runs f, under the lock, on the keeper of the network that a call is about.
func (g *gateways) asked(id uint64, f func(*keeper) error) error {
	if g == nil {
		return status.Error(codes.Unimplemented, "this runtime has no gateways")
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	k := g.keepers[id]
	if k == nil || k.gone {
		return status.Errorf(codes.FailedPrecondition, "node %s does not have that network", g.a.cfg.Name)
	}
	return f(k)
}

// VouchForGateway implements the Node service.
func (s *server) VouchForGateway(ctx context.Context, r *vzpb.GatewayRequest) (*vzpb.VouchResponse, error) {
	caller, _ := identity.FromContext(ctx)
	return &vzpb.VouchResponse{}, s.a.gateways.asked(r.NetworkId, func(k *keeper) error {
		n := k.want.Network
		if r.Epoch < n.Role.Since || r.Epoch <= n.Role.Epoch && caller.Name != n.GatewayNode {
			return status.Errorf(codes.FailedPrecondition, "the gateway of network %s is %s since epoch %d", n.Name, n.GatewayNode, n.Role.Since)
		}
		k.promises[r.Epoch] = promiseEnd(s.a.cfg.Clock())
		return nil
	})
}

func (k *keeper) savedConnections() ([][]byte, error) {
	if k.saved == nil {
		return nil, status.Error(codes.FailedPrecondition, "it has no record of them")
	}
	return k.saved, nil
}

// GetConnections implements the Node service.
func (s *server) GetConnections(r *vzpb.GatewayRequest, stream grpc.ServerStreamingServer[vzpb.TrackedConnections]) error {
	caller, _ := identity.FromContext(stream.Context())
	var all [][]byte
	err := s.a.gateways.asked(r.NetworkId, func(k *keeper) (err error) {
		if n := k.want.Network; r.Epoch <= n.Role.Epoch && caller.Name != n.GatewayNode {
			return status.Errorf(codes.PermissionDenied, "%s is not the gateway of network %s", caller, n.Name)
		}
		all, err = k.savedConnections()
		return err
	})
	if err != nil {
		return err
	}
	for some := range slices.Chunk(all, 2048) {
		if err := stream.Send(&vzpb.TrackedConnections{Entries: some}); err != nil {
			return err
		}
	}
	return nil
}

// fetchConnections returns those of the former gateway, if they can go on here.
func (g *gateways) fetchConnections(ctx context.Context, n cluster.NodeNetwork) (all [][]byte, err error) {
	switch n.Role.From {
	case "":
		return nil, nil
	case g.a.cfg.Name: // the role has come back before another could take it
		err = g.asked(n.ID, func(k *keeper) (err error) {
			all, err = k.savedConnections()
			return err
		})
	default:
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		err = g.call(n, n.Role.From, func(c vzpb.NodeClient) error {
			stream, err := c.GetConnections(ctx, &vzpb.GatewayRequest{NetworkId: n.ID, Epoch: n.Role.Epoch}, grpc.WaitForReady(true))
			for size := 0; err == nil; {
				var some *vzpb.TrackedConnections
				some, err = stream.Recv()
				for _, e := range some.GetEntries() {
					if all, size = append(all, e), size+len(e)+24; size > maxConnectionBytes {
						return errors.New("they are too many")
					}
				}
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		})
	}
	if err != nil {
		err = fmt.Errorf("fetch them from %s: %s", n.Role.From, status.Convert(err).Message())
	}
	return all, err
}

// SurveyGateway implements the Node service.
func (s *server) SurveyGateway(ctx context.Context, r *vzpb.SurveyGatewayRequest) (*vzpb.SurveyGatewayResponse, error) {
	g := s.a.gateways
	if g == nil {
		return nil, status.Error(codes.Unimplemented, "this runtime has no gateways")
	}
	var def cluster.NetworkDef
	if err := json.Unmarshal(r.Json, &def); err != nil || def.Validate() != nil {
		return nil, status.Error(codes.InvalidArgument, "not a network")
	}
	var err error
	out := cluster.GatewaySurvey{Unfit: brief(g.host.CheckGateway(def))}
	if r.Count {
		out.Kept, out.Broken, err = g.host.CountConnections(def)
	} else if out.Unfit == "" {
		out.Answered, err = g.host.ProbeNATAddresses(ctx, def)
	}
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	raw, err := json.Marshal(out)
	return &vzpb.SurveyGatewayResponse{Json: raw}, err
}

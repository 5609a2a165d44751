package load

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// reportEvery is how often a node says that it is there: far more often than a lease ends, and seldom enough for hundreds of nodes.
const reportEvery = 2 * time.Second

// Nodes keeps the sessions of nodes which hold nothing, through whichever of the masters leads, until ctx ends, which is no error.
func Nodes(ctx context.Context, access Access, masters, names []string) error {
	return Fleet{Names: names, Every: reportEvery, Info: cluster.NodeInfo{Address: "192.0.2.1:7710",
		Capacity: cluster.Resources{CPUMilli: 1000, MemoryBytes: 1 << 30, DiskBytes: 1 << 30},
		Features: cluster.Features{Kernel: "6.12.1", Cgroup: "v2", Arch: "amd64", Transfer: []int32{1}}}}.Run(ctx, access, masters)
}

// Fleet is many nodes that are all the same but for their names.
type Fleet struct {
	Names     []string
	Every     time.Duration // between two reports: a small part of the masters' lease
	Info      cluster.NodeInfo
	Templates []string // digests of those that they say to have
	// Obey has them report every container that they are assigned as being what it should be.
	Obey bool
}

// Run is [Nodes] for a fleet.
func (f Fleet) Run(ctx context.Context, access Access, masters []string) error {
	info, err := json.Marshal(f.Info)
	if err != nil {
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	for i, name := range f.Names {
		who, err := access.Identity(name)
		if err != nil {
			return err
		}
		var conns []*grpc.ClientConn
		for _, addr := range masters {
			conn, err := rpc.Dial(addr, who.Client(identity.AnyMaster))
			if err != nil {
				return err
			}
			defer conn.Close()
			conns = append(conns, conn)
		}
		all.Go(func() error {
			for try := i; ctx.Err() == nil; try++ {
				// How it ended does not matter: the next master is asked, and the node counts when WaitNodes sees it.
				_ = f.session(ctx, conns[try%len(conns)], name, info)
				select {
				case <-time.After(f.Every / 20): // thousands must not try again all the time
				case <-ctx.Done():
				}
			}
			return nil
		})
	}
	return all.Wait()
}

// session reports until the master ends it.
func (f Fleet) session(ctx context.Context, conn *grpc.ClientConn, name string, info []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := vzpb.NewSessionClient(conn).Session(ctx)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	assigned := make(chan []*vzpb.Assignment)
	var copies []*vzpb.CopyReport
	go func() {
		for {
			d, err := stream.Recv()
			if err != nil {
				ended <- err
				return
			}
			if f.Obey && d.Complete {
				select {
				case assigned <- d.Containers:
				case <-ctx.Done():
				}
			}
		}
	}()
	tick := time.NewTicker(f.Every)
	defer tick.Stop()
	for seq := uint64(1); ; seq++ {
		err := stream.Send(&vzpb.Report{Seq: seq, Node: name, BootId: "boot-" + name, AgentStarts: 1, InfoJson: info, Templates: f.Templates, Copies: copies})
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		for due := false; !due; {
			select {
			case <-tick.C:
				due = true
			case list := <-assigned:
				was := copies
				if copies, err = obeyed(list); err != nil {
					return err
				}
				due = !slices.EqualFunc(was, copies, func(a, b *vzpb.CopyReport) bool { return proto.Equal(a, b) })
			case err := <-ended:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}

func obeyed(list []*vzpb.Assignment) (copies []*vzpb.CopyReport, err error) {
	for _, a := range list {
		var c cluster.Container
		if err := json.Unmarshal(a.Json, &c); err != nil {
			return nil, err
		}
		if !a.Destroy {
			copies = append(copies, &vzpb.CopyReport{Ctid: a.Ctid, Epoch: a.Epoch, State: string(c.Want), RunGen: c.RunGen, SpecGen: c.SpecGen,
				Usage: &vzpb.Usage{MemoryBytes: c.Spec.Resources.MemoryBytes / 2}})
		}
	}
	return copies, nil
}

// WaitNodes waits until the masters know all the named nodes.
func WaitNodes(ctx context.Context, access Access, masters, names []string) error {
	missing := "no master has answered"
	for i := 0; ; i++ {
		known, err := nodes(ctx, access, masters[i%len(masters)])
		if err == nil {
			missing = ""
			for _, n := range names {
				if !known[n] {
					missing = "node " + n + " has not registered"
				}
			}
			if missing == "" {
				return nil
			}
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("the nodes are not there: %s: %w", missing, errors.Join(err, ctx.Err()))
		}
	}
}

func nodes(ctx context.Context, access Access, master string) (map[string]bool, error) {
	conn, err := access.Dial(master)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	list, err := vzpb.NewClusterClient(conn).ListNodes(ctx, &vzpb.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	known := make(map[string]bool)
	for _, r := range list.GetNodes() {
		var n cluster.Node
		if err := json.Unmarshal(r.GetJson(), &n); err != nil {
			return nil, err
		}
		known[n.Name] = true
	}
	return known, nil
}

// Names makes n names of nodes.
func Names(n int) []string {
	var out []string
	for i := range n {
		out = append(out, fmt.Sprintf("load%03d", i+1))
	}
	return out
}

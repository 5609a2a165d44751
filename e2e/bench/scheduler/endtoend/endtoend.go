// Package endtoend measures placements as a client sees them: a call of the cluster API, decided by the leader, agreed by three masters
// that each write it to the disk and sync, and answered. The masters are the real programs; the nodes only keep their sessions.
package endtoend

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/zeebo/blake3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/load"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/rpc"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Options say how much.
type Options struct {
	Master     string        // the program vzmaster
	Dir        string        // for the masters' data: on a real disk
	Nodes      int           // simulated
	Clients    int           // that place at the same time
	Time       time.Duration // for which they do
	Log        func(format string, args ...any)
	MasterArgs []string // added to each master's command line
	Obey       bool     // see [load.Fleet]
	// Mortal, if set, has a channel for each of the last nodes, which dies when that is closed.
	Mortal []chan struct{}
}

// Result is what was measured.
type Result struct {
	Nodes     int           `json:"nodes"`
	Clients   int           `json:"clients"`
	Placed    int           `json:"placed"`
	PerSecond float64       `json:"per_second"`
	P50       time.Duration `json:"p50_ns"`
	P99       time.Duration `json:"p99_ns"`
	Used      int           `json:"nodes_used"` // nodes with at least one of the containers
}

const (
	masters = 3
	perConn = 64 // clients on one connection
	// period and lease suit thousands of nodes: ten reports a second for each hundred of them.
	period = 10 * time.Second
	lease  = 60 * time.Second
)

// Run brings three masters and the nodes up, has the clients create containers, and takes everything down.
func Run(ctx context.Context, o Options) (r Result, err error) {
	r = Result{Nodes: o.Nodes, Clients: o.Clients}
	err = With(ctx, o, func(ctx context.Context, keys lab.Keys, leader string) error { return o.place(ctx, keys, leader, &r) })
	return r, err
}

// With calls f while three masters and the nodes are up. The only template is called "bench".
func With(ctx context.Context, o Options, f func(ctx context.Context, keys lab.Keys, leader string) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	var all errgroup.Group
	defer func() {
		cancel()
		err = errors.Join(err, all.Wait())
	}()
	addrs, keys, err := o.start(ctx, &all)
	if err != nil {
		return err
	}
	api, _, err := lead(ctx, keys, addrs)
	if err != nil {
		return err
	}
	names := make([]string, o.Nodes)
	for i := range names {
		names[i] = fmt.Sprintf("sim%05d", i+1)
	}
	// The first node alone takes the template: the masters want to meet the very node that they chose.
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	first, err := keys.Identity(names[0])
	if err != nil {
		return err
	}
	srv := rpc.NewServer(first.Server())
	vzpb.RegisterNodeServer(srv, keeper{})
	all.Go(func() error { return rpc.Serve(ctx, srv, lis) })
	fleet := load.Fleet{Every: period, Obey: o.Obey, Templates: []string{digest()}, Info: cluster.NodeInfo{Address: lis.Addr().String(),
		Capacity: cluster.Resources{CPUMilli: 64000, MemoryBytes: 256 << 30, DiskBytes: 4 << 40},
		Storage:  []cluster.Storage{{Name: "shared", ID: "1"}},
		Features: cluster.Features{Kernel: "6.12.1", CRIU: "4.2.1", CRIUVersion: 40201, Cgroup: "v2", Arch: "amd64", Transfer: []int32{1}}}}
	begin := time.Now()
	lasting := names[:o.Nodes-len(o.Mortal)]
	for _, some := range [][]string{lasting[:1], lasting[1:]} {
		part := fleet
		part.Names = some
		all.Go(func() error { return part.Run(ctx, keys, addrs) }) // the leader may change under the load
		if len(some) == 1 {
			err = errors.Join(online(ctx, api, 1), template(ctx, api))
		} else {
			err = online(ctx, api, len(lasting))
		}
		if err != nil {
			return err
		}
	}
	for i, dies := range o.Mortal {
		life, end := context.WithCancel(ctx)
		one := fleet
		one.Names = names[len(lasting)+i:][:1]
		all.Go(func() error { return one.Run(life, keys, addrs) })
		all.Go(func() error {
			defer end()
			select {
			case <-dies:
			case <-life.Done():
			}
			return nil
		})
	}
	if err := online(ctx, api, o.Nodes); err != nil {
		return err
	}
	o.Log("%d nodes are online after %v", o.Nodes, time.Since(begin).Round(time.Second))
	_, leader, err := lead(ctx, keys, addrs)
	if err != nil {
		return err
	}
	return f(ctx, keys, leader)
}

// start runs the masters until ctx ends.
func (o Options) start(ctx context.Context, all *errgroup.Group) (addrs []string, keys lab.Keys, err error) {
	var ports []string
	for range 2 * masters {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, keys, err
		}
		defer l.Close()
		ports = append(ports, l.Addr().String())
	}
	keys = lab.Keys{Context: filepath.Join(o.Dir, "admin.json"), Master: filepath.Join(o.Dir, "m1.identity")}
	init := exec.CommandContext(ctx, o.Master, "init", "--id", "m1", "--identity-dir", keys.Master, "--context", keys.Context, "--masters", ports[0],
		"--join-masters", "m2,m3", "--token-dir", o.Dir)
	if out, err := init.CombinedOutput(); err != nil {
		return nil, keys, fmt.Errorf("vzmaster init: %w: %s", err, out)
	}
	for i := range masters {
		name := fmt.Sprintf("m%d", i+1)
		argv := []string{"--id", name, "--listen", ports[i], "--raft-listen", ports[masters+i], "--data-dir", filepath.Join(o.Dir, name),
			"--gossip-listen", "127.0.0.1:0", "--identity-dir", filepath.Join(o.Dir, name+".identity"),
			"--log-level", "warn", "--report-period", period.String(), "--lease", lease.String()}
		if i == 0 {
			argv = append(argv, "--bootstrap")
		} else {
			argv = append(argv, "--join", ports[0], "--token-file", filepath.Join(o.Dir, name+".token"))
		}
		log, err := os.Create(filepath.Join(o.Dir, name+".log"))
		if err != nil {
			return nil, keys, err
		}
		cmd := exec.CommandContext(ctx, o.Master, append(argv, o.MasterArgs...)...)
		cmd.Stdout, cmd.Stderr = log, log
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		cmd.WaitDelay = 20 * time.Second
		all.Go(func() error {
			defer log.Close()
			err := cmd.Run()
			if o.Log != nil && cmd.ProcessState != nil {
				o.Log("master %s took %v of CPU time", name, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Round(10*time.Millisecond))
			}
			if ctx.Err() != nil {
				return nil // it was told to end
			}
			return fmt.Errorf("master %s ended, see %s: %w", name, log.Name(), err)
		})
	}
	return ports[:masters], keys, nil
}

func status(ctx context.Context, api vzpb.ClusterClient) (st cluster.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	r, err := api.Status(ctx, &vzpb.StatusRequest{})
	if err != nil {
		return st, err
	}
	return st, json.Unmarshal(r.GetJson(), &st)
}

// lead waits until three masters are one cluster, and returns the API and the address of the one that leads.
func lead(ctx context.Context, keys lab.Keys, addrs []string) (vzpb.ClusterClient, string, error) {
	apis := make([]vzpb.ClusterClient, len(addrs))
	for i, a := range addrs {
		conn, err := keys.Dial(a)
		if err != nil {
			return nil, "", err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() }) // for as long as it is used
		apis[i] = vzpb.NewClusterClient(conn)
	}
	for {
		for i, api := range apis {
			st, err := status(ctx, api)
			if err == nil && len(st.Masters) == masters && st.Leader == fmt.Sprintf("m%d", i+1) {
				return api, addrs[i], nil
			}
		}
		if err := wait.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, "", fmt.Errorf("the masters found no leader: %w", err)
		}
	}
}

func online(ctx context.Context, api vzpb.ClusterClient, n int) error {
	for {
		st, err := status(ctx, api)
		if err == nil && st.Nodes[string(cluster.NodeOnline)] >= n {
			return nil
		}
		if p := wait.Sleep(ctx, 500*time.Millisecond); p != nil {
			return fmt.Errorf("%d of %d nodes are online: %w", st.Nodes[string(cluster.NodeOnline)], n, errors.Join(p, err))
		}
	}
}

// place has the clients create containers one after the other, each with an operation key of its own.
func (o Options) place(ctx context.Context, keys lab.Keys, leader string, r *Result) error {
	spec, err := json.Marshal(cluster.Spec{Template: "bench", Resources: cluster.Resources{CPUMilli: 100, MemoryBytes: 64 << 20, DiskBytes: 1 << 30}})
	if err != nil {
		return err
	}
	var n atomic.Int64
	var mu sync.Mutex
	var took []time.Duration
	used := map[string]bool{}
	var clients errgroup.Group
	begin := time.Now()
	var conn *grpc.ClientConn
	for i := range o.Clients {
		if i%perConn == 0 {
			if conn, err = keys.Dial(leader); err != nil {
				return err
			}
			defer conn.Close()
		}
		api := vzpb.NewClusterClient(conn)
		clients.Go(func() error {
			var mine []time.Duration
			on := map[string]bool{}
			for time.Since(begin) < o.Time {
				i := n.Add(1)
				from := time.Now()
				resp, err := api.CreateContainer(ctx, &vzpb.CreateContainerRequest{OpKey: fmt.Sprint("place-", i), Name: fmt.Sprint("c", i), SpecJson: spec})
				if err != nil {
					return fmt.Errorf("placement %d: %w", i, err)
				}
				mine = append(mine, time.Since(from))
				var c cluster.Container
				if err := json.Unmarshal(resp.GetJson(), &c); err != nil {
					return err
				}
				on[c.Node] = true
			}
			mu.Lock()
			defer mu.Unlock()
			took = append(took, mine...)
			for node := range on {
				used[node] = true
			}
			return nil
		})
	}
	if err := clients.Wait(); err != nil {
		return err
	}
	all := time.Since(begin)
	slices.Sort(took)
	r.Placed, r.PerSecond, r.Used = len(took), float64(len(took))/all.Seconds(), len(used)
	r.P50, r.P99 = took[len(took)/2], took[len(took)*99/100]
	return nil
}

func (r Result) String() string {
	return fmt.Sprintf("%.0f placements/s through three masters with fsync, %d nodes, %d clients: p50 %.1f ms, p99 %.1f ms; %d containers on %d nodes",
		r.PerSecond, r.Nodes, r.Clients, float64(r.P50)/1e6, float64(r.P99)/1e6, r.Placed, r.Used)
}

// content is that of the only template.
const content = "nothing to see here"

func digest() string {
	sum := blake3.Sum256([]byte(content))
	return hex.EncodeToString(sum[:])
}

// keeper stands for the nodes' own service: it takes the template.
type keeper struct{ vzpb.UnimplementedNodeServer }

func (keeper) PutTemplate(in grpc.ClientStreamingServer[vzpb.ImportTemplateRequest, vzpb.PutTemplateResponse]) error {
	for {
		if _, err := in.Recv(); errors.Is(err, io.EOF) {
			return in.SendAndClose(&vzpb.PutTemplateResponse{Digest: digest(), Size: uint64(len(content))})
		} else if err != nil {
			return err
		}
	}
}

// template imports one, of which all nodes say that they have it.
func template(ctx context.Context, api vzpb.ClusterClient) error {
	s, err := api.ImportTemplate(ctx)
	if err != nil {
		return err
	}
	head := &vzpb.ImportTemplateRequest_Header{OpKey: "template", Name: "bench", Size: uint64(len(content))}
	// A refusal shows at CloseAndRecv.
	_ = s.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: head}})
	_ = s.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Data{Data: []byte(content)}})
	_, err = s.CloseAndRecv()
	return err
}

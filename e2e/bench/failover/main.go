// Command failover measures how verify grows with the cluster, and whether open web pages delay a failover. It runs real masters with
// simulated nodes.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vzcluster/vzcluster/e2e/bench/scheduler/endtoend"
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	each  = 50 // containers on a node
	runs  = 3  // failovers with pages, and without
	pages = 10
	// apart is the time between two deaths.
	apart = 15 * time.Second
)

// usual is how long a failover waits with the default lease. The simulated nodes have a longer one.
var usual = cluster.Takeover(15*time.Second, cluster.DefaultGrace)

type result struct {
	verify, status time.Duration
	statusBytes    int
	quiet, busy    time.Duration // from when a failover was due until all containers ran
}

func main() {
	small := flag.Int("nodes", 100, "how many nodes the smaller cluster has; the other has ten times as many")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var first result
	for _, nodes := range []int{*small, 10 * *small} {
		r, err := measure(ctx, nodes)
		if err != nil {
			log.Panic(err)
		}
		if nodes == *small {
			first = r
		}
		fmt.Printf("%d nodes: verify %v (%.1f times), ha status %v and %d kB; a failover ends %v after it is due, with %d pages %v (%.3f times as long with the default lease)\n",
			nodes, r.verify, float64(r.verify)/float64(first.verify), r.status, r.statusBytes/1000, r.quiet, pages, r.busy, float64(usual+r.busy)/float64(usual+r.quiet))
	}
}

func measure(ctx context.Context, nodes int) (r result, err error) {
	bin, err := harness.BinDir()
	if err != nil {
		return r, err
	}
	dir, err := os.MkdirTemp("", "vzbenchfailover")
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	o := endtoend.Options{Master: filepath.Join(bin, "vzmaster"), Dir: dir, Nodes: nodes, Obey: true, Log: log.Printf,
		MasterArgs: []string{"--election-timeout", "5s"}} // masters and nodes share the CPUs
	for range 2 * runs {
		o.Mortal = append(o.Mortal, make(chan struct{}))
	}
	err = endtoend.With(ctx, o, func(ctx context.Context, keys lab.Keys, leader string) error {
		conn, err := keys.Dial(leader)
		if err != nil {
			return err
		}
		defer conn.Close()
		b := bench{vzpb.NewClusterClient(conn), o}
		if err := b.fill(ctx); err != nil {
			return err
		}
		if r.verify, err = median(func() error { _, err := b.api.Verify(ctx, &vzpb.VerifyRequest{}); return err }); err != nil {
			return err
		}
		var ha cluster.HAStatus
		if r.status, err = median(func() error {
			resp, err := b.api.GetHA(ctx, &vzpb.GetHARequest{})
			r.statusBytes = len(resp.GetJson())
			return decode(resp, err, &ha)
		}); err != nil {
			return err
		}
		r.quiet, r.busy, err = b.failovers(ctx, ha.Takeover)
		return err
	})
	return r, err
}

type bench struct {
	api vzpb.ClusterClient
	endtoend.Options
}

func decode(resp interface{ GetJson() []byte }, err error, into any) error {
	if err != nil {
		return err
	}
	return json.Unmarshal(resp.GetJson(), into)
}

func median(f func() error) (time.Duration, error) {
	var all []time.Duration
	for range 9 {
		begin := time.Now()
		if err := f(); err != nil {
			return 0, err
		}
		all = append(all, time.Since(begin))
	}
	return middle(all), nil
}

func middle(all []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(all))[len(all)/2].Round(time.Millisecond)
}

// fill returns when all containers run, and the standing answer knows them.
func (b bench) fill(ctx context.Context) error {
	spec, err := json.Marshal(cluster.Spec{Template: "bench", Storage: "shared", HA: true, Resources: cluster.Resources{MemoryBytes: 2 << 30}})
	if err != nil {
		return err
	}
	want, made, begin := each*b.Nodes, 0, time.Now()
	for full := (time.Time{}); ; {
		var st cluster.Status
		resp, err := b.api.Status(ctx, &vzpb.StatusRequest{})
		switch err = decode(resp, err, &st); {
		case err != nil:
		case made < want && made-st.Containers["running"] < 2*cluster.MaxBatch: // few batches at a time
			name, count := fmt.Sprint("service", made/cluster.MaxBatch), min(want-made, cluster.MaxBatch)
			if _, err = b.api.CreateBatch(ctx, &vzpb.CreateBatchRequest{OpKey: name, Name: name, SpecJson: spec, Count: uint32(count), Start: true}); err == nil {
				made += count
			}
		case full.IsZero() && st.Containers["running"] == want:
			full = time.Now()
			log.Printf("%d containers run after %v", want, full.Sub(begin).Round(time.Second))
		case !full.IsZero() && st.Outlook != nil && st.Outlook.Checked.After(full):
			log.Printf("%d nodes cannot be emptied, and %d cannot fail over", st.Outlook.NotEmptied, st.Outlook.NoFailover)
			return nil
		}
		if err != nil {
			return err
		}
		if err := wait.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// failovers lets the mortal nodes die one after the other. Pages are open around every second failover.
func (b bench) failovers(ctx context.Context, takeover time.Duration) (quiet, busy time.Duration, err error) {
	took := make([]time.Duration, len(b.Mortal))
	all, ctx := errgroup.WithContext(ctx)
	for i := range b.Mortal {
		all.Go(func() (err error) {
			// In two waves: what fails over to a node whose death is not known yet waits for a second failover.
			if err := wait.Sleep(ctx, time.Duration(i)*apart+time.Duration(i/runs)*takeover); err != nil {
				return err
			}
			took[i], err = b.lose(ctx, i, takeover, i%2 == 1)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return 0, 0, err
	}
	log.Printf("without and with pages in turn: %v", took)
	var both [2][]time.Duration
	for i, d := range took {
		both[i%2] = append(both[i%2], d)
	}
	return middle(both[0]), middle(both[1]), nil
}

// lose returns how long after its failover was due a node's containers all ran elsewhere.
func (b bench) lose(ctx context.Context, i int, takeover time.Duration, watched bool) (time.Duration, error) {
	node := fmt.Sprintf("sim%05d", b.Nodes-len(b.Mortal)+i+1)
	close(b.Mortal[i])
	if err := wait.Sleep(ctx, time.Second); err != nil {
		return 0, err
	}
	nodes, err := b.api.ListNodes(ctx, &vzpb.ListNodesRequest{Name: node})
	if err != nil {
		return 0, err
	}
	var live cluster.NodeLive
	if err := json.Unmarshal(nodes.Nodes[0].LiveJson, &live); err != nil {
		return 0, err
	}
	due := live.LastReport.Add(takeover)
	if err := wait.Sleep(ctx, time.Until(due)-5*time.Second); err != nil {
		return 0, err
	}
	open, shut := context.WithCancel(ctx)
	defer shut()
	for page := range pages {
		if watched {
			go b.page(open, time.Duration(page)*time.Second)
		}
	}
	for _, cp := range live.Copies {
		for c := (cluster.Container{Node: node}); c.Node == node || c.State != cluster.ContainerRunning; {
			list, err := b.api.ListContainers(ctx, &vzpb.ListContainersRequest{Name: cp.CTID})
			if err == nil {
				err = json.Unmarshal(list.Containers[0].Json, &c)
			}
			if err == nil && (c.Node == node || c.State != cluster.ContainerRunning) {
				err = wait.Sleep(ctx, 50*time.Millisecond)
			}
			if err != nil {
				return 0, err
			}
		}
	}
	return time.Since(due), nil
}

// page asks what the overview page does, as often, from some time on. What it is answered does not matter.
func (b bench) page(ctx context.Context, after time.Duration) {
	go func() {
		for pause := after % (3 * time.Second); wait.Sleep(ctx, pause) == nil; pause = 3 * time.Second {
			_, _ = b.api.Overview(ctx, &vzpb.OverviewRequest{})
		}
	}()
	for pause := after; wait.Sleep(ctx, pause) == nil; pause = 10 * time.Second {
		_, _ = b.api.Verify(ctx, &vzpb.VerifyRequest{Limit: 50})
	}
}

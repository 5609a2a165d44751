package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/maintenance"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maxStopTimeout bounds how long init may take to end.
const maxStopTimeout = 24 * time.Hour

// change is the common frame of all orders on one container: look up, check the lock, let fn change the record, store it.
func (s *Server) change(ctx context.Context, method string, r keyed, name string, dryRun bool, fn func(tx *store.Tx, c *cluster.Container) error) (*vzpb.ContainerResponse, error) {
	var planned cluster.Container
	var lost []string
	starts := false
	order := func(tx *store.Tx, admit func(cluster.Container) error, now time.Time) (string, error) {
		c, ok := tx.FindContainer(name)
		if !ok {
			return "", rpcerr.UnknownContainer(name)
		}
		if method == "DestroyContainer" {
			endLostMove(tx, &c, now)
		}
		if err := cmp.Or(mayOrder(ctx, method, c), record.Unlocked(tx, c)); err != nil {
			return "", err
		}
		was := c
		if err := fn(tx, &c); err != nil {
			return "", err
		}
		planned, starts = c, c.Reboot && c.State != cluster.ContainerDestroying || c.Want == cluster.WantRunning && c.RunGen > was.RunGen
		if starts && was.State != cluster.ContainerRunning {
			if err := admit(c); err != nil {
				return "", err
			}
		}
		if dryRun {
			return "", record.ErrDryRun
		}
		supersede(ctx, tx, strings.ToLower(declared.Named(method).Operation.GetJob().String()), c.CTID, now)
		if !record.SameContainer(was, c) {
			c.Changed = now
			tx.Containers().Put(c)
		}
		return c.CTID, nil
	}
	var st *store.State
	var ctid string
	var out *vzpb.ContainerResponse
	var err error
	if method == "StartContainer" || method == "RestartContainer" { // they take memory
		st, ctid, _, err = s.reserve(ctx, method, r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
			return order(tx.Tx, func(c cluster.Container) (err error) {
				if err = tx.AdmitStart(c); err == nil {
					lost, err = tx.Guard(c)
				}
				return err
			}, now)
		})
	} else {
		st, ctid, _, err = s.mutate(ctx, method, r, func(tx *store.Tx, now time.Time) (string, error) {
			return order(tx, func(cluster.Container) error { return nil }, now)
		})
	}
	if dryRun && errors.Is(err, record.ErrDryRun) {
		out, err = s.plannedContainer(ctx, planned, starts, vzpb.CheckStartRequest_OWN)
	} else if err == nil {
		out, err = s.containerNow(st, ctid)
	}
	return warn(out, cluster.CodeSpareLost, lost...), err
}

// reachable refuses an order that nobody could carry out now.
func reachable(tx *store.Tx, c cluster.Container) error {
	if n, ok := tx.Nodes().Get(c.Node); !ok || n.State == cluster.NodeOffline {
		return rpcerr.Refuse("container %s: its node %s is offline; retry when the node is online", record.Label(c), c.Node)
	}
	return nil
}

// known refuses to answer from the record while the container's node is silent.
func known(tx *store.Tx, c cluster.Container) error {
	if n, _ := tx.Nodes().Get(c.Node); c.Status(n.State) == cluster.ContainerUnknown {
		return rpcerr.RefuseForNow("container %s: its node %s is silent, so it is not known whether it runs; retry when the node is online", record.Label(c), c.Node)
	}
	return nil
}

// StartContainer implements the Cluster service. Starting what runs changes nothing.
func (s *Server) StartContainer(ctx context.Context, r *vzpb.ContainerOpRequest) (*vzpb.ContainerResponse, error) {
	return s.change(ctx, "StartContainer", r, r.Name, r.DryRun, orderStart)
}

func orderStart(tx *store.Tx, c *cluster.Container) error {
	if err := record.Usable(*c); err != nil {
		return err
	}
	if c.Reboot {
		return cmp.Or(reachable(tx, *c), rpcerr.RefuseForNow("container %s: it is being restarted; wait for that", record.Label(*c)))
	}
	if c.Want == cluster.WantRunning && c.Failed != c.RunGen {
		return cmp.Or(reachable(tx, *c), known(tx, *c)) // it runs, or the order is under way
	}
	if err := cmp.Or(reachable(tx, *c), record.HasItsGroups(tx.State(), *c)); err != nil {
		return err
	}
	n, _ := tx.Nodes().Get(c.Node)
	if n.Maintenance.State == cluster.NodeDrained {
		return diag.Mark(cluster.CodeNodeDrained, cluster.NodeRef(n.Name),
			rpcerr.Refuse("container %s: its node %s is drained and may be powered off; 'restore %[2]s' first", record.Label(*c), n.Name))
	}
	record.OrderStart(c, n)
	return nil
}

// StopContainer implements the Cluster service. Stopping what is stopped changes nothing.
func (s *Server) StopContainer(ctx context.Context, r *vzpb.ContainerOpRequest) (*vzpb.ContainerResponse, error) {
	return s.stop(ctx, "StopContainer", r, false)
}

// RestartContainer implements the Cluster service. The lifecycle controller orders the start.
func (s *Server) RestartContainer(ctx context.Context, r *vzpb.ContainerOpRequest) (*vzpb.ContainerResponse, error) {
	if err := record.RequireFormat(s.store.View(), cluster.Format6, "restart"); err != nil {
		return nil, err
	}
	patience, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	for st, err := s.store.View(), error(nil); err == nil; st, err = s.store.Wait(patience, st.Rev()) {
		if c, _ := st.FindContainer(r.Name); !starting(c) {
			break
		}
	}
	return s.stop(ctx, "RestartContainer", r, true)
}

// startPatience is how long a restart waits for a start that is under way.
const startPatience = 10 * time.Second

func starting(c cluster.Container) bool {
	return c.State == cluster.ContainerStopped && c.Want == cluster.WantRunning && c.Failed != c.RunGen
}

func (s *Server) stop(ctx context.Context, method string, r *vzpb.ContainerOpRequest, restart bool) (*vzpb.ContainerResponse, error) {
	timeout := time.Duration(r.TimeoutNs)
	if timeout < 0 || timeout > maxStopTimeout {
		return nil, rpcerr.Invalid("timeout", timeout.String(), "out of range: 0 to "+maxStopTimeout.String(), "for example --stop-timeout 60s")
	}
	var warnings []string
	out, err := s.change(ctx, method, r, r.Name, r.DryRun, func(tx *store.Tx, c *cluster.Container) error {
		switch warnings = nil; {
		case !restart:
		case starting(*c): // with a stop order its record would pass for that of a stopped one
			return cmp.Or(reachable(tx, *c), rpcerr.RefuseForNow("container %s: its start has not ended; wait for that, or stop it", record.Label(*c)))
		case c.State != cluster.ContainerRunning:
			if err := record.Awake(*c); err != nil { // its start would boot nothing
				return err
			}
			return orderStart(tx, c)
		default:
			if err := record.HasItsGroups(tx.State(), *c); err != nil {
				return err
			}
			record.DoubtGuard(c)
		}
		err := orderStop(tx, c, r.Force, cmp.Or(timeout, record.DefaultStopTimeout))
		if c.Reboot = restart; c.IsSuspended() && c.State != cluster.ContainerRunning {
			warnings = []string{fmt.Sprintf("its next start resumes its saved memory; 'stop --force %s' discards that", c.CTID)}
		}
		return err
	})
	return warn(out, cluster.CodeSuspended, warnings...), err
}

func orderStop(tx *store.Tx, c *cluster.Container, force bool, timeout time.Duration) error {
	if err := record.Usable(*c); err != nil {
		return err
	}
	if force {
		c.Suspended = cluster.Snapshot{}
	}
	stopping := c.Transition() == "stopping"
	if stopping && (c.Force || !force) || !stopping && c.Want == cluster.WantStopped && c.State != cluster.ContainerRunning {
		if maintenance.WouldStart(tx.State(), *c) || c.StoppedByCrash() {
			record.OrderStop(c, force || c.Force, timeout) // the stop is the operator's now
		}
		if stopping {
			return reachable(tx, *c) // the order is under way
		}
		return nil
	}
	if err := reachable(tx, *c); err != nil {
		return err
	}
	if err := known(tx, *c); err != nil && c.State == cluster.ContainerStopped { // the record would pass for the result
		return err
	}
	unseen := c.State != cluster.ContainerRunning && c.Failed != c.RunGen // its start may have begun
	if record.OrderStop(c, force, timeout); unseen && tx.State().FormatInForce() >= cluster.Format6 {
		c.StopPending = c.RunGen
	}
	return nil
}

// DestroyContainer implements the Cluster service. The record goes when the node no longer reports a copy.
func (s *Server) DestroyContainer(ctx context.Context, r *vzpb.ContainerOpRequest) (*vzpb.ContainerResponse, error) {
	var lost []string
	var net cluster.Network
	out, err := s.change(ctx, "DestroyContainer", r, r.Name, r.DryRun, func(tx *store.Tx, c *cluster.Container) error {
		lost, net = record.PortsLost(tx.State(), *c), c.Spec.Net
		if storage := c.Spec.SharedStorage(); c.Untraced && storage != "" {
			lost = append(lost, fmt.Sprintf("container %s: an unknown host may use its files, so those on the storage %s are not deleted; delete the directory %s there when no host does",
				record.Label(*c), storage, c.CTID))
		}
		if c.State == cluster.ContainerDestroying {
			return nil
		}
		if err := record.Unprotected(*c, "destroy it"); err != nil && c.State != cluster.ContainerFailed { // that one has no data, and takes no 'set'
			return err
		}
		if err := cmp.Or(record.NothingKept(*c), record.NothingGiven(*c)); err != nil {
			return err
		}
		if (c.State == cluster.ContainerRunning || c.Transition() == "stopping" || c.Want == cluster.WantRunning && c.Failed != c.RunGen) && !r.Force {
			if n, _ := tx.Nodes().Get(c.Node); c.Status(n.State) == cluster.ContainerUnknown {
				return rpcerr.Refuse("container %s: it may be running, its node %s does not report; destroy it with --force", record.Label(*c), c.Node)
			}
			return rpcerr.Refuse("container %s: it is running; stop it first, or destroy it with --force", record.Label(*c))
		}
		if n, _ := tx.Nodes().Get(c.Node); c.Spec.AllShared() && !c.Missing && c.State != cluster.ContainerCreating && c.State != cluster.ContainerFailed &&
			n.State == cluster.NodeOnline && s.held()[c.CTID].Node != c.Node {
			return rpcerr.Refuse("container %s: node %s is just taking it over; try again in a moment", record.Label(*c), c.Node)
		}
		c.Want, c.BootID, c.Force = cluster.WantStopped, "", true
		c.RunGen++
		return c.Move(cluster.ContainerDestroying, "")
	})
	if err == nil && !r.DryRun && len(net.SecurityGroups) > 0 {
		ofPeers, _ := s.awaitNaming(ctx, s.store.View(), net.SecurityGroups, net.FixedAddresses()) // the container goes in any case
		warn(out, cluster.CodeUnconfirmed, ofPeers...)
	}
	return warn(out, cluster.CodeLeftOut, lost...), err
}

// held is what the nodes report now.
func (s *Server) held() map[string]session.HeldCopy {
	if t := s.term.Load(); t != nil {
		return t.Registry.Held()
	}
	return nil
}

// ListContainers implements the Cluster service.
func (s *Server) ListContainers(ctx context.Context, r *vzpb.ListContainersRequest) (*vzpb.ListContainersResponse, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	out, now := &vzpb.ListContainersResponse{}, s.present(st, seen)
	add := func(c cluster.Container) error {
		one, err := now.container(c)
		if err != nil {
			return err
		}
		out.Containers = append(out.Containers, one)
		return nil
	}
	if r.Name != "" {
		c, ok := st.FindContainer(r.Name)
		if !ok {
			return nil, rpcerr.UnknownContainer(r.Name)
		}
		return out, add(c)
	}
	if _, ok := st.Nodes().Get(r.Node); r.Node != "" && !ok {
		return nil, rpcerr.UnknownNode(r.Node)
	}
	if len(r.Tags) > cluster.MaxTags {
		return nil, rpcerr.Invalid("tags", strconv.Itoa(len(r.Tags)), "more than a container can have", "give fewer")
	}
	words, err := searchWords(r.Search)
	if err != nil {
		return nil, err
	}
	page := newPager(r.Page)
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		return (r.Node == "" || c.Node == r.Node) && c.Spec.HasTags(r.Tags) && words.container(c, now.status(c)) && page.take(c.CTID)
	}) {
		if err := add(c); err != nil {
			return nil, err
		}
		page.weigh(out.Containers[len(out.Containers)-1])
	}
	out.NextPageToken = page.next
	return out, nil
}

func containerResponse(c cluster.Container) (*vzpb.ContainerResponse, error) {
	return withJSON(&vzpb.ContainerResponse{Status: string(c.Status(""))}, c)
}

// warn adds warnings about its container to an answer, which may be nil.
func warn(out *vzpb.ContainerResponse, code string, texts ...string) *vzpb.ContainerResponse {
	if out != nil && len(texts) > 0 {
		s, _ := client.ContainerOf(out) // it was encoded here
		cluster.Diagnose(code, cluster.ContainerRef(s.CTID)).AddTo(&out.Warnings, &s.WarningDiagnostics, texts...)
		out.WarningDiagnosticsJson, _ = record.Encode(s.WarningDiagnostics)
	}
	return out
}

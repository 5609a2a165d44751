package master

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/internal/pieces"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// store writes n records.
func (w *world) store(n int64, put func(tx *store.Tx, i int64)) {
	for first := int64(0); first < n; first += 8 {
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			for i := first; i < min(n, first+8); i++ {
				put(tx, i)
			}
			return nil
		}))
	}
}

// watchAs opens n watches for users of a role, who have so many each. They last until the world ends.
func (w *world) watchAs(master int, role cluster.Role, n, each int64) (err error) {
	var c vzpb.ClusterClient
	for i := int64(0); i < n && err == nil; i++ {
		if i%each%100 == 0 {
			id := identitytest.User(fmt.Sprint(role, i/each))
			w.store(1, func(tx *store.Tx, _ int64) {
				u, _ := tx.Users().Get(id.Self().Name)
				u.Name, u.Role, u.Certificates = id.Self().Name, role, append(u.Certificates, cluster.UserCertificate{Serial: id.Self().Serial, Expires: id.Expires()})
				tx.Users().Put(u)
			})
			conn, err := w.lan.dial(w.addrs[master], id.Client(identity.AnyMaster))
			w.succeeds(nil, err)
			context.AfterFunc(w.ctx, func() { conn.Close() })
			c = vzpb.NewClusterClient(conn)
		}
		err = firstOf(c.WatchEvents(w.ctx, &vzpb.WatchEventsRequest{}))
	}
	return err
}

func (w *world) forward(c vzpb.ClusterClient, here, elsewhere int64) error {
	w.overlay(c)
	w.succeeds(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "web",
		SpecJson: spec(func(s *cluster.Spec) { s.Net.Name, s.Net.Addresses = "back", []string{"auto"} })}))
	web, _ := w.state().FindContainer("web")
	fill := func(def cluster.NetworkDef, n int64) {
		for port := range int(n) {
			def.Forwards = append(def.Forwards, cluster.Forward{Protocol: "tcp", Port: 1000 + port, CTID: web.CTID, TargetPort: 80, Created: web.Created})
		}
		w.store(1, func(tx *store.Tx, _ int64) { tx.Networks().Put(def) })
	}
	back, _ := w.state().Networks().Get("back")
	back.NATAddresses = append(back.NATAddresses, cluster.AddrOf("192.0.2.50"))
	fill(back, here)
	for i := uint64(100); elsewhere > 0; i, elsewhere = i+1, elsewhere-cluster.MaxForwards {
		fill(cluster.NetworkDef{Name: fmt.Sprint("net", i), ID: i, Driver: cluster.DriverRouted}, min(elsewhere, cluster.MaxForwards))
	}
	err := errOf(c.AddForward(w.ctx, &vzpb.AddForwardRequest{OpKey: w.opKey(), Network: "back", Container: "web", Protocol: "udp", Port: 53}))
	w.succeeds(c.ListForwards(w.ctx, &vzpb.ListForwardsRequest{}))
	w.succeeds(c.ListNetworks(w.ctx, &vzpb.ListNetworksRequest{}))
	return err
}

func names(n int64) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint("x", i))
	}
	return all
}

// stopped stores n containers on n1, and returns their names.
func (w *world) stopped(n int64) []string {
	all := names(n)
	w.store(n, func(tx *store.Tx, i int64) {
		tx.Containers().Put(cluster.Container{CTID: fmt.Sprint(1000 + i), Name: all[i], Node: "n1", Epoch: 1, State: cluster.ContainerStopped, Want: cluster.WantStopped})
	})
	return all
}

// only keeps an error that is about a limit.
func only(code codes.Code, err error) error {
	if status.Code(err) != code {
		return nil
	}
	return err
}

func TestLimits(t *testing.T) {
	for name, try := range map[string]func(w *world, c vzpb.ClusterClient, n int64) error{
		"size of a container's parameters": func(w *world, c vzpb.ClusterClient, n int64) error {
			body := append(spec(), bytes.Repeat([]byte(" "), int(n)-len(spec()))...)
			return errOf(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "web", SpecJson: body}))
		},
		"snapshots of a container": func(w *world, c vzpb.ClusterClient, n int64) error {
			a := w.agents["n1"]
			a.do(func() { a.info.Tasks = true })
			ctid := w.running(c, "web", "n1")
			w.store(n-1, func(tx *store.Tx, i int64) {
				web, _ := tx.Containers().Get(ctid)
				web.Snapshots = append(web.Snapshots, cluster.Snapshot{Name: fmt.Sprint("s", i)})
				tx.Containers().Put(web)
			})
			return errOf(c.CreateContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "web", Snapshot: "last"}))
		},
		"templates": func(w *world, c vzpb.ClusterClient, n int64) error {
			w.store(n-2, func(tx *store.Tx, i int64) {
				tx.Templates().Put(cluster.Template{Name: fmt.Sprint("t", i), Digest: "d-t", Size: 1})
			})
			s, err := c.ImportTemplate(w.ctx)
			w.succeeds(nil, err)
			_ = s.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: &vzpb.ImportTemplateRequest_Header{OpKey: w.opKey(), Name: "last", Size: 3}}})
			_ = s.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Data{Data: []byte("abc")}})
			return errOf(s.CloseAndRecv())
		},
		"networks": func(w *world, c vzpb.ClusterClient, n int64) (err error) {
			for i := int64(0); i < n && err == nil; i++ {
				err = errOf(c.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: fmt.Sprint("net", i), Json: fmt.Appendf(nil, `{"driver":"bridged","vlan":%d}`, i+1)}))
			}
			return err
		},
		"security groups": func(w *world, c vzpb.ClusterClient, n int64) error {
			w.store(n-1, func(tx *store.Tx, i int64) {
				name := fmt.Sprint("g", i)
				tx.Settings().Put(cluster.Setting{Name: record.GroupSetting(name), SecurityGroup: &cluster.SecurityGroup{Name: name}})
			})
			return errOf(c.CreateSecurityGroup(w.ctx, &vzpb.CreateSecurityGroupRequest{OpKey: w.opKey(), Name: "last"}))
		},
		"size of all security groups' rules and descriptions": func(w *world, c vzpb.ClusterClient, n int64) error {
			w.store(n/1024-1, func(tx *store.Tx, i int64) {
				g := cluster.SecurityGroup{Name: fmt.Sprint("g", i), Description: strings.Repeat("x", 1024)}
				tx.Settings().Put(cluster.Setting{Name: record.GroupSetting(g.Name), SecurityGroup: &g})
			})
			return errOf(c.CreateSecurityGroup(w.ctx, &vzpb.CreateSecurityGroupRequest{OpKey: w.opKey(), Name: "last", Rules: []string{"out none"},
				Description: strings.Repeat("x", int(1024+n%1024)-len("out none"))}))
		},
		"subnets of a network": func(w *world, c vzpb.ClusterClient, n int64) error {
			var subnets []string
			for i := range n {
				subnets = append(subnets, fmt.Sprintf(`{"prefix":"10.90.%d.0/24"}`, i))
			}
			return errOf(c.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: "lan", Json: fmt.Appendf(nil, `{"driver":"routed","subnets":[%s]}`, strings.Join(subnets, ","))}))
		},
		"forwarded ports of a network":    func(w *world, c vzpb.ClusterClient, n int64) error { return w.forward(c, n-1, 0) },
		"forwarded ports of all networks": func(w *world, c vzpb.ClusterClient, n int64) error { return w.forward(c, 0, n-1) },
		"API tokens of a user": func(w *world, c vzpb.ClusterClient, n int64) (err error) {
			for range n {
				err = cmp.Or(err, errOf(c.CreateAPIToken(w.ctx, &vzpb.CreateAPITokenRequest{OpKey: w.opKey(), Hash: identity.NewBearer("admin").Hash()})))
			}
			return err
		},
		"containers created by one command": func(w *world, c vzpb.ClusterClient, n int64) error { // the node has no room for them
			return only(codes.InvalidArgument, errOf(c.CreateBatch(w.ctx, &vzpb.CreateBatchRequest{OpKey: w.opKey(), Name: "web", Count: uint32(n), SpecJson: spec()})))
		},
		"nodes of an evacuation": func(w *world, c vzpb.ClusterClient, n int64) error {
			var nodes []string
			for i := range n {
				nodes = append(nodes, fmt.Sprint("more", i))
				w.start(newAgent(nodes[i]))
			}
			w.settle(3 * time.Second)
			return errOf(c.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: nodes, DryRun: true}))
		},
		"moves of an evacuation": func(w *world, c vzpb.ClusterClient, n int64) error {
			w.stopped(n)
			return errOf(c.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, DryRun: true}))
		},
		"records on a page of a list": func(w *world, c vzpb.ClusterClient, n int64) error {
			w.stopped(n)
			r, err := c.ListContainers(w.ctx, &vzpb.ListContainersRequest{Page: &vzpb.Page{Size: uint32(n)}})
			if r.GetNextPageToken() != "" {
				return errors.New("there is a further page")
			}
			return err
		},
		"life of an API token": func(w *world, c vzpb.ClusterClient, n int64) error {
			return errOf(c.CreateAPIToken(w.ctx, &vzpb.CreateAPITokenRequest{OpKey: w.opKey(), Hash: identity.NewBearer("admin").Hash(), TtlNs: n}))
		},
		"life of a join token": func(w *world, c vzpb.ClusterClient, n int64) error {
			t := identity.NewToken(identity.Node)
			return errOf(c.CreateToken(w.ctx, &vzpb.CreateTokenRequest{OpKey: w.opKey(), Id: t.ID, Hash: identity.HashSecret(t.Secret()), Kind: string(identity.Node), TtlNs: n}))
		},
		"`--stop-timeout`": func(w *world, c vzpb.ClusterClient, n int64) error {
			return errOf(c.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: w.running(c, "web", "n1"), TimeoutNs: n}))
		},
		"clones made by one command": func(w *world, c vzpb.ClusterClient, n int64) error { // these agents make none
			w.running(c, "web", "n1")
			return only(codes.InvalidArgument, firstOf(c.Clone(w.ctx, &vzpb.CloneRequest{OpKey: w.opKey(), Name: "web", Clones: names(n), SpecJson: spec()})))
		},
		"containers of a batch": func(w *world, c vzpb.ClusterClient, n int64) error {
			return errOf(c.RunBatch(w.ctx, &vzpb.RunBatchRequest{OpKey: w.opKey(), Action: "stop", Names: w.stopped(n)}))
		},
		"nodes of a rolling job": func(w *world, c vzpb.ClusterClient, n int64) error { // they are not known
			return only(codes.InvalidArgument, errOf(c.StartRolling(w.ctx, &vzpb.StartRollingRequest{OpKey: w.opKey(), Nodes: names(n)})))
		},
		"targets of notifications": func(w *world, c vzpb.ClusterClient, n int64) (err error) {
			for _, name := range names(n) {
				err = cmp.Or(err, errOf(c.SetNotifyTarget(w.ctx, &vzpb.SetNotifyTargetRequest{OpKey: w.opKey(), Name: name, Url: "http://127.0.0.1:1/"})))
			}
			return err
		},
		"name of an API token": func(w *world, c vzpb.ClusterClient, n int64) error {
			return errOf(c.CreateAPIToken(w.ctx, &vzpb.CreateAPITokenRequest{OpKey: w.opKey(), Hash: identity.NewBearer("admin").Hash(), Name: strings.Repeat("x", int(n))}))
		},
		"text of a search": func(w *world, c vzpb.ClusterClient, n int64) error {
			return errOf(c.ListContainers(w.ctx, &vzpb.ListContainersRequest{Search: strings.Repeat("x", int(n))}))
		},
		"`--reason`": func(w *world, c vzpb.ClusterClient, n int64) error {
			reason := strings.Repeat("x", int(n))
			cordon := errOf(c.CordonNode(w.ctx, &vzpb.CordonNodeRequest{OpKey: w.opKey(), Name: "n1", Reason: reason}))
			if ha := errOf(c.SetHA(w.ctx, &vzpb.SetHARequest{OpKey: w.opKey(), Disarm: true, Reason: reason})); status.Code(ha) != status.Code(cordon) {
				w.t.Errorf("cordon: %v; disarm: %v", cordon, ha)
			}
			return cordon
		},
		"`--parallel` of an evacuation, and `--in` or `--out` of `job limits`": func(w *world, c vzpb.ClusterClient, n int64) error {
			return errOf(c.SetMigrationLimits(w.ctx, &vzpb.SetMigrationLimitsRequest{OpKey: w.opKey(), Inbound: uint32(n)}))
		},
		"masters": func(w *world, c vzpb.ClusterClient, n int64) (err error) {
			for _, id := range names(n - 1) {
				err = cmp.Or(err, errOf(c.AddMaster(w.ctx, &vzpb.AddMasterRequest{Id: id, ApiAddr: id + ":7700"})))
			}
			return err
		},
		"size of a network's definition": func(w *world, c vzpb.ClusterClient, n int64) error {
			return errOf(c.CreateNetwork(w.ctx, &vzpb.CreateNetworkRequest{OpKey: w.opKey(), Name: "lan", Json: fmt.Appendf(nil, "%-*s", n, `{"driver":"bridged","vlan":1}`)}))
		},
		"settings of a target of notifications": func(w *world, c vzpb.ClusterClient, n int64) error {
			r := &vzpb.SetNotifyTargetRequest{OpKey: w.opKey(), Name: "ops", Url: "http://127.0.0.1:1/" + strings.Repeat("x", 200)}
			r.Url += strings.Repeat("x", int(n)-proto.Size(r))
			return errOf(c.SetNotifyTarget(w.ctx, r))
		},
		"size of a template": func(w *world, c vzpb.ClusterClient, n int64) error { // no data follows
			s, err := c.ImportTemplate(w.ctx)
			w.succeeds(nil, err)
			_ = s.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: &vzpb.ImportTemplateRequest_Header{OpKey: w.opKey(), Name: "large", Size: uint64(n)}}})
			if err := errOf(s.CloseAndRecv()); strings.Contains(fmt.Sprint(err), "import a tar of") {
				return err
			}
			return nil
		},
		"watches of a user": func(w *world, _ vzpb.ClusterClient, n int64) error { return w.watchAs(0, cluster.RoleAdmin, n, n) },
		"watches over gRPC": func(w *world, _ vzpb.ClusterClient, n int64) error { return w.watchAs(0, cluster.RoleAdmin, n, 400) },
	} {
		limittest.Try(t, name, func(t *testing.T, n int64) (err error) {
			withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) { err = try(w, c, n) })
			return err
		})
	}
}

func TestViewersLeaveAFollowerToOthers(t *testing.T) {
	inWorld(t, 3, []string{"n1"}, func(w *world) {
		follower := (w.log.Leader() + 1) % 3
		w.succeeds(nil, w.watchAs(follower, cluster.RoleViewer, 128, 128))
		admin, done := w.client(follower)
		defer done()
		ctx, cancel := context.WithTimeout(w.ctx, 10*time.Second)
		defer cancel()
		w.succeeds(admin.Status(ctx, &vzpb.StatusRequest{}))
		w.succeeds(nil, firstOf(admin.WatchEvents(ctx, &vzpb.WatchEventsRequest{})))
	})
}

// large stores failed containers on n1 whose records have so many bytes in all, most of them in their reasons.
func (w *world) large(bytes int64) {
	const each = 64 << 10
	w.store(bytes/each, func(tx *store.Tx, i int64) {
		tx.Containers().Put(cluster.Container{CTID: fmt.Sprint(1000 + i), Node: "n1", Epoch: 1, State: cluster.ContainerFailed, Reason: strings.Repeat("x", each-500)})
	})
	w.settle(5 * time.Second)
}

func (w *world) finds(c vzpb.ClusterClient, code string) bool {
	r, err := c.Verify(w.ctx, &vzpb.VerifyRequest{})
	w.succeeds(nil, err)
	return slices.ContainsFunc(decodeJSON[[]cluster.Finding](w.t, r.Json), func(f cluster.Finding) bool { return f.Code == code })
}

// These agents take no pieces.
func TestSumsOfLargeRecords(t *testing.T) {
	for code, name := range map[string]string{"node-without-orders": "the same, with an agent before format 6", "more-findings": "findings of `verify`"} {
		t.Run(code, func(t *testing.T) {
			limit := limittest.Value(t, name)
			limittest.Capped(t, func() {
				withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
					if w.large(limit * 9 / 10); w.finds(c, code) {
						t.Error("found below the limit")
					}
					if w.large(limit * 11 / 10); !w.finds(c, code) {
						t.Error("not found above the limit")
					}
					for page := (&vzpb.Page{}); ; {
						r, err := c.ListContainers(w.ctx, &vzpb.ListContainersRequest{Page: page})
						w.succeeds(nil, err)
						if page.Token = r.NextPageToken; page.Token == "" {
							break
						}
					}
				})
			})
		})
	}
}

func TestReportInPieces(t *testing.T) {
	inWorld(t, 1, nil, func(w *world) {
		a := newAgent("n1")
		report := a.report(1)
		for i := range 2000 {
			report.Copies = append(report.Copies, &vzpb.CopyReport{Ctid: fmt.Sprint(1000 + i), Epoch: 1, State: string(cluster.CopyFailed), Error: strings.Repeat("x", 4000)})
		}
		whole, err := proto.Marshal(report)
		w.succeeds(nil, err)
		conn, err := w.lan.dial(w.addrs[0], a.who.Client(identity.AnyMaster))
		w.succeeds(nil, err)
		defer conn.Close()
		stream, err := vzpb.NewSessionClient(conn).Session(w.ctx)
		w.succeeds(nil, err)
		for _, part := range new(pieces.Sender).Split(whole) {
			w.succeeds(nil, stream.Send(&vzpb.Report{Node: "n1", Pieces: part}))
		}
		if d, err := stream.Recv(); err != nil || d.Ack != 1 {
			t.Errorf("report %d is acknowledged: %v", d.GetAck(), err)
		}
	})
}

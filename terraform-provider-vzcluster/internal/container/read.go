package container

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

func createdAt(s client.ContainerStatus) string { return s.Created.UTC().Format(time.RFC3339Nano) }

func ctidOf(o object.Object) string {
	if o.Int("ctid") == 0 {
		return ""
	}
	return strconv.FormatInt(o.Int("ctid"), 10)
}

// find returns the container of a state. CTIDs are reused.
func find(ctx context.Context, c *kind.Call, prior object.Object) (client.ContainerStatus, error) {
	s, err := c.Container(ctx, prior.Text("id"))
	if created := prior.Text("created"); err == nil && created != "" && created != createdAt(s) {
		return s, cli.Errorf(client.NotFound, "container %s was destroyed, and another one has its CTID", s.CTID)
	}
	return s, err
}

func read(ctx context.Context, c *kind.Call, prior object.Object) (object.Object, error) {
	s, err := find(ctx, c, prior)
	if err != nil {
		return nil, err
	}
	o := describe(s)
	if asked := prior.Int("disk_inodes"); s.Spec.Layout == cluster.LayoutImage && asked > 0 && asked < o.Int("disk_inodes") {
		o["disk_inodes"] = asked
	}
	if s.Want == cluster.WantStopped && prior["started"] != false {
		o["started"], err = stoppedByEvacuation(ctx, c, s.Container)
	}
	return o, err
}

func describe(s client.ContainerStatus) object.Object {
	ctid, _ := strconv.ParseInt(s.CTID, 10, 64) // the cluster has checked it
	var ips []string
	for _, a := range s.Addresses() {
		if ip := cluster.AddrOf(a); ip.IsValid() {
			ips = append(ips, ip.String())
		}
	}
	o := object.Object{"id": s.CTID, "ctid": ctid, "name": s.Name, "node": s.Node, "created": createdAt(s), "started": running(s.Container),
		"ip_addresses": object.List(ips), "detached_volumes": object.Set(detachedVolumes(s.Spec))}
	for _, p := range params {
		o[p.Name] = p.get(&s.Spec)
	}
	return o
}

// running is also true while it starts or fails over.
func running(c cluster.Container) bool { return c.Want == cluster.WantRunning && !c.StartFailed() }

// stoppedByEvacuation tells whether the restore of its node will start the container again.
func stoppedByEvacuation(ctx context.Context, c *kind.Call, ct cluster.Container) (bool, error) {
	nodes, err := client.Collect(c.Nodes(ctx))
	i := slices.IndexFunc(nodes, func(n client.NodeStatus) bool { return n.Name == ct.Node })
	if i < 0 {
		return false, err
	}
	for _, id := range nodes[i].Maintenance.Evacuations {
		r, err := client.Query(ctx, c.Client, vzpb.ClusterClient.GetMaintenance, &vzpb.GetMaintenanceRequest{Id: id})
		if client.Is(err, client.NotFound) {
			continue
		} else if err != nil {
			return false, err
		}
		var job cluster.MaintenanceStatus
		if err := json.Unmarshal(r.Json, &job); err != nil {
			return false, err
		}
		if slices.ContainsFunc(job.Moves, func(mv cluster.PlannedMove) bool {
			return mv.CTID == ct.CTID && mv.StopGen != 0 && mv.StopGen == ct.RunGen
		}) {
			return true, nil
		}
	}
	return false, nil
}

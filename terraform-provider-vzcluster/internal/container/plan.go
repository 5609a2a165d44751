package container

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

func plan(ctx context.Context, c *kind.Call, config, prior, planned object.Object) error {
	if prior == nil || object.Equal(prior, planned) {
		return nil
	}
	if config["network"] == nil && !object.Known(planned["bridge"]) {
		planned["network"] = object.Unknown
	} else if config["network"] == nil && planned.Text("bridge") != "" {
		planned["network"] = cluster.DefaultNetwork
	}
	if config["addresses"] == nil && planned.Differs(prior, "network") {
		planned["addresses"] = object.Unknown
	}
	if planned.Differs(prior, "network", "addresses", "interfaces") {
		planned["ip_addresses"] = object.Unknown
	}
	if planned.Differs(prior, "volumes") {
		planned["detached_volumes"] = object.Unknown
	}
	if prior.Text("id") == "" { // its creation is unconfirmed, and it will be replaced
		return nil
	}
	live, err := find(ctx, c, prior)
	if client.Is(err, client.NotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return warn(c, live.Container, prior, planned)
}

// warn says what of an update will not happen, or not at once.
func warn(c *kind.Call, live cluster.Container, prior, planned object.Object) error {
	next, title := live.Spec, "Container "+cli.Title(&live)
	fields, err := apply(&next, prior, planned)
	if err != nil {
		return err
	}
	if err := checkFixed(live.Spec, next); err != nil {
		c.Warn("The apply will fail", fmt.Sprintf("%s: %v.", title, err))
	}
	for _, name := range detachedVolumes(next) {
		if !slices.Contains(detachedVolumes(live.Spec), name) {
			c.Warn("A volume keeps its files", fmt.Sprintf("%s keeps the volume %s, detached. 'vzctl-cluster volume delete %s %[2]s' deletes it.", title, name, live.CTID))
		}
	}
	if !running(live) || planned["started"] == false {
		return nil
	}
	if what := needsStop(live.Spec, next); what != nil {
		c.Warn("The apply will fail", fmt.Sprintf("%s must be stopped to %s. Apply this with started = false, and then start it again.", title, strings.Join(what, ", ")))
	}
	if what := needsStart(live.Spec, next, fields); what != nil {
		c.Warn("A change applies from the next start", fmt.Sprintf("%s is not restarted, and runs on without the change of %s.", title, strings.Join(what, ", ")))
	}
	return nil
}

// checkFixed refuses changes that a migration can make, or a copy. They are no reason to replace a container with its data.
func checkFixed(old, next spec) error {
	if old.Storage != next.Storage {
		return errors.New("its storage changes only with 'vzctl-cluster migrate --storage'; do that first, or leave the attribute out")
	}
	for _, v := range old.Volumes {
		if n, _ := next.Volume(v.Name); n.Layout.OrDir() != v.Layout.OrDir() || n.Storage != v.Storage {
			return fmt.Errorf("the layout and storage of its volume %s are fixed; copy the files into a new volume", v.Name)
		}
	}
	return nil
}

// needsStop lists the changes that the cluster refuses for a running container.
func needsStop(old, next spec) (what []string) {
	note := func(applies bool, change string) {
		if applies {
			what = append(what, change)
		}
	}
	note(old.Layout.OrDir() != next.Layout.OrDir(), "change its layout")
	note(old.Layout == cluster.LayoutImage && next.Resources.DiskBytes < old.Resources.DiskBytes, "shrink its image")
	note(old.Layout == cluster.LayoutImage && next.DiskInodes != old.DiskInodes && !old.Disk().Geometry().GrowsTo(next.Disk().Geometry()), "change its image's inodes")
	for _, v := range old.Volumes {
		n, _ := next.Volume(v.Name)
		note(n.Bytes < v.Bytes, "shrink the volume "+v.Name)
		note(v.MountPoint != "" && n.MountPoint != v.MountPoint, "unmount the volume "+v.Name)
	}
	for _, b := range old.Binds {
		note(!slices.Contains(next.Binds, b), "unmount "+b.MountPoint)
	}
	for _, d := range old.Devices {
		note(!slices.Contains(next.Devices, d), "remove the device "+d)
	}
	return what
}

// needsStart lists the changes that a running container does not get.
func needsStart(old, next spec, fields []string) (what []string) {
	for _, p := range cluster.Params() {
		if p.Effect == cluster.EffectNextStart && slices.Contains(fields, p.Field) {
			what = append(what, attributeOf(p.Field))
		}
	}
	for _, f := range next.Net.All() {
		if f.DHCP() != interfaceOf(old.Net, f.Name).DHCP() {
			what = append(what, "DHCP on "+f.Name)
		}
	}
	return what
}

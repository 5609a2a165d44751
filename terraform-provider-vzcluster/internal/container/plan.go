package container

import (
	"cmp"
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
	if prior == nil {
		return planCreate(ctx, c, config, planned)
	}
	if err := checkStays(c, prior, planned); err != nil || object.Equal(prior, planned) {
		return err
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
	next := live.Spec
	fields, err := apply(&next, prior, planned)
	if err := cmp.Or(err, checkFixed(live.Spec, next), inOurWords(next.ValidateNew(live.Spec))); err != nil {
		return err
	}
	if live.Spec.Protect && next.Protect && next.Template != live.Spec.Template {
		return fmt.Errorf("container %s: it is protected; apply protect = false to rebuild it", cli.Title(&live.Container))
	}
	warn(c, live.Container, next, fields, planned)
	return planUpdate(ctx, c, live.Container, next, config, prior, planned)
}

// warn says what of an update will not happen, or not at once.
func warn(c *kind.Call, live cluster.Container, next spec, fields []string, planned object.Object) {
	title := "Container " + cli.Title(&live)
	for _, name := range detachedVolumes(next) {
		if !slices.Contains(detachedVolumes(live.Spec), name) {
			c.Warn("A volume keeps its files", fmt.Sprintf("%s keeps the volume %s, detached. 'vzctl-cluster volume delete %s %[2]s' deletes it.", title, name, live.CTID))
		}
	}
	if next.Template != live.Spec.Template {
		c.Warn("A container is rebuilt", fmt.Sprintf("%s gets a new root, and restarts if it runs. Its volumes stay, and the snapshot %s keeps the former root.", title, cluster.UndoSnapshot))
		return
	}
	if what := needsStart(live.Spec, next, fields); what != nil && running(live) && planned["started"] != false {
		c.Warn("A change applies from the next start", fmt.Sprintf("%s is not restarted, and runs on without the change of %s.", title, strings.Join(what, ", ")))
	}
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

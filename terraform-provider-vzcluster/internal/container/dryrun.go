package container

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// dryRun asks the masters. It returns their refusal if nothing else in the plan can remove its cause, and otherwise warns of it.
func dryRun(ctx context.Context, c *kind.Call, s spec, ask func() error) error {
	if st, err := c.Status(ctx); err != nil || st.Format < cluster.Format6 { // older masters do not say why they refuse
		unchecked(c, "the masters are too old for that")
		return err
	}
	err := ask()
	switch d := diag.Of(err); d.Code {
	case "", cluster.CodeLocked: // the apply waits for a lock
		return nil
	case cluster.CodeDenied: // a viewer may plan what somebody else applies
		c.Warn("This identity cannot apply the plan", err.Error())
		return nil
	case cluster.CodeMustStop:
		return fmt.Errorf("%w. Apply this with started = false, and then start it again", err)
	case cluster.CodeUnknownObject:
		if c.Changes.Writes(d.Object.Kind, d.Object.Name) {
			unchecked(c, dependent)
			return nil
		}
		// Another provider or a provisioner may make a template or network. A replacement must not stake the old container on that.
		if d.Object.Kind == "node" || c.Replaced != nil {
			return err
		}
	case cluster.CodeNoRoom:
		if d.Value == cluster.ValuePermanent {
			return err
		}
		if exceedsAll(ctx, c, s.WithDefaults().Need()) {
			return fmt.Errorf("%w. No node is that large", err)
		}
	case cluster.CodeExists, cluster.CodeInUse:
		// No plan destroys a protected container. One that is tainted shows only here, as a creation.
		if holder, ok := holderOf(ctx, c, d); ok && holder.Spec.Protect && !c.Changes.Writes("container", holder.CTID) {
			return fmt.Errorf("%w. That container is protected. If it is tainted, run 'tofu untaint'; if this plan changes it, name it in depends_on", err)
		}
	case cluster.CodeRefusedForNow:
	default:
		return err
	}
	c.MayFail(err)
	return nil
}

const dependent = "it depends on other changes of this plan; apply those first, with -target"

// unchecked warns if a container would be destroyed for one that the masters have not judged.
func unchecked(c *kind.Call, why string) {
	if c.Replaced != nil {
		c.Warn("The replacement was not checked", "The apply destroys the container even if the cluster then refuses the new one. It cannot be asked now: "+why+".")
	}
}

// exceedsAll tells whether no node would have the memory and disk if it were empty.
func exceedsAll(ctx context.Context, c *kind.Call, need cluster.Resources) bool {
	for n, err := range c.Nodes(ctx) {
		if has := n.Info.Capacity; err != nil || has.MemoryBytes >= need.MemoryBytes && has.DiskBytes >= need.DiskBytes {
			return false
		}
	}
	return true
}

// holderOf finds the container that has the CTID, name or address of a refusal.
func holderOf(ctx context.Context, c *kind.Call, d cluster.Diagnostic) (client.ContainerStatus, bool) {
	for s, err := range c.Containers(ctx, client.Filter{}) {
		has := func(f cluster.Interface) bool { return f.MAC == d.Value || slices.Contains(f.Addresses, d.Value) }
		if err == nil && (d.Code == cluster.CodeExists && s.CTID == d.Object.Name || d.Value != "" && (s.Name == d.Value || slices.ContainsFunc(s.Spec.Net.All(), has))) {
			return s, true
		}
	}
	return client.ContainerStatus{}, false
}

// networksOf names the networks of all interfaces, as far as they are known.
func networksOf(o object.Object) []string {
	names := []string{o.Text("network")}
	for _, f := range object.As[object.Object](o["interfaces"]) {
		names = append(names, object.As[object.Object](f).Text("network"))
	}
	return names
}

// askable tells whether the masters can judge a container now: all its values are known, and the plan changes none of its networks and groups.
func askable(c *kind.Call, config, planned object.Object) bool {
	changes := func(kind string, ids []string) bool {
		return slices.ContainsFunc(ids, func(id string) bool { return c.Changes.Writes(kind, id) })
	}
	return object.Known(config) && !changes("network", networksOf(planned)) && !changes("security_group", object.Strings(planned["security_groups"]))
}

func planCreate(ctx context.Context, c *kind.Call, config, planned object.Object) error {
	var s spec
	_, err := apply(&s, nil, planned)
	if err := cmp.Or(err, inOurWords(s.ValidateNew(spec{}))); err != nil {
		return err
	}
	if !askable(c, config, planned) {
		unchecked(c, dependent)
		return nil
	}
	return dryRun(ctx, c, s, func() error {
		n, err := newContainer(ctx, c, planned)
		if err != nil {
			return err
		}
		n.Node = config.Text("initial_node")
		if c.Replaced != nil {
			if old, err := find(ctx, c, c.Replaced); err == nil {
				n = beside(old.Container, n)
			}
		}
		return c.PreviewCreate(ctx, n, c.Changes.Writes("template", s.Template))
	})
}

// beside returns n without the name, CTID and addresses that it takes over from old, which still has them during the plan.
func beside(old cluster.Container, n client.NewContainer) client.NewContainer {
	if n.CTID = without(n.CTID, old.CTID); without(n.Name, old.Name) == "" {
		n.Name = "replacement-" + strings.ToLower(rand.Text()[:8])
	}
	all := n.Spec.Net.All()
	for _, was := range old.Spec.Net.All() {
		for i, f := range all {
			all[i].MAC = without(f.MAC, was.MAC)
			all[i].Addresses = slices.DeleteFunc(f.Addresses, func(a string) bool {
				return slices.ContainsFunc(was.Addresses, func(had string) bool { return had == a || strings.HasPrefix(had, a+"/") })
			})
		}
	}
	n.Spec.Net = n.Spec.Net.WithAll(all)
	return n
}

func planUpdate(ctx context.Context, c *kind.Call, live cluster.Container, next spec, config, prior, planned object.Object) error {
	if !askable(c, config, planned) {
		return nil
	}
	return dryRun(ctx, c, next, func() error {
		ch, err := changeOf(ctx, c, live.Spec, prior, planned)
		if err != nil || len(ch.Fields) == 0 && ch.Name == "" {
			return err
		}
		err = c.PreviewUpdate(ctx, live.CTID, ch)
		if code := diag.Of(err).Code; planned.Differs(prior, "started") && (code == cluster.CodeSuspended || code == cluster.CodeMustStop && !planned.Bool("started")) {
			return nil // the update resumes or stops it first
		}
		return err
	})
}

// checkStays refuses to keep a protected container in a network that is replaced. Any other may yet turn out to be replaced itself.
func checkStays(c *kind.Call, prior, planned object.Object) error {
	for _, name := range networksOf(prior) {
		if prior.Bool("protect") && c.Changes.Deletes("network", name) && slices.Contains(networksOf(planned), name) {
			return fmt.Errorf("it stays in the network %s, which therefore cannot be destroyed or replaced; move it to another network first", name)
		}
	}
	return nil
}

func planDelete(ctx context.Context, c *kind.Call, prior object.Object) error {
	live, err := find(ctx, c, prior)
	if err != nil {
		return err
	}
	// This also holds with older masters, and behind a lock.
	if live.Spec.Protect && live.State != cluster.ContainerFailed {
		return fmt.Errorf("container %s: it is protected; apply protect = false first, with no change that replaces it", cli.Title(&live.Container))
	}
	return dryRun(ctx, c, live.Spec, func() error { return c.PreviewDestroy(ctx, live.CTID, true) })
}

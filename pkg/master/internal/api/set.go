package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/verify"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// SetContainer implements the Cluster service.
func (s *Server) SetContainer(ctx context.Context, r *vzpb.SetContainerRequest) (*vzpb.ContainerResponse, error) {
	if r.AcceptBinds {
		return s.acceptBinds(ctx, r)
	}
	from, err := decodeSpec(r.SpecJson)
	if err != nil {
		return nil, err
	}
	voters, err := s.votersFor(ctx, from)
	if err != nil {
		return nil, err
	}
	before, err := s.probeChange(ctx, from, r)
	if err != nil {
		return nil, err
	}
	survey := s.surveyChange(ctx, before, from, r)
	var planned cluster.Container
	var lost []string
	st, ctid, _, err := s.reserve(ctx, "SetContainer", r, func(t *Term, tx *placement.Txn, now time.Time) (string, error) {
		c, ok := tx.FindContainer(r.Name)
		if !ok {
			return "", rpcerr.UnknownContainer(r.Name)
		}
		if err := cmp.Or(record.Unlocked(tx.Tx, c), record.Usable(c), record.Awake(c)); err != nil {
			return "", err
		}
		spec, err := changedSpec(c, from, r)
		if err != nil {
			return "", err
		}
		if err := cmp.Or(hostRoot(ctx, record.Label(c), c.Spec.Privileged || spec.Privileged), mayAttach(ctx, record.Label(c), c.Spec, spec),
			refuseLostMaps(ctx, c.Spec, spec)); err != nil {
			return "", err
		}
		spec = spec.WithStoredLayouts()
		used := t.Registry.Of(c.Node).UsageOf(c)
		if err := cmp.Or(spec.Validate(), spec.ValidateNew(c.Spec), changeFiles(tx, &c, &spec, used)); err != nil {
			return "", err
		}
		if err := cmp.Or(checkChange(tx, c, spec, voters), checkShrink(c, spec, used)); err != nil {
			return "", err
		}
		if r.Rename != "" {
			if err := cmp.Or(cluster.ValidateName(r.Rename), tx.CheckName(c.CTID, r.Rename)); err != nil {
				return "", err
			}
			c.Name = r.Rename
		}
		if spec.Net, err = tx.AssignAddresses(c.CTID, c.Spec.Net, spec.Net); err != nil {
			return "", err
		}
		if err := tx.CheckNetworks(c, spec.Net); err != nil {
			return "", err
		}
		if slices.Contains(r.Fields, cluster.FieldHealthCheck) {
			c.Unhealthy = cluster.Unhealthy{}
		}
		c.AwaitGuard(spec.HA)
		was := c.Spec
		c.Spec, c.Changed = spec, now
		if err := cmp.Or(tx.CheckNewDirectories(c, was, survey), tx.AdmitReplica(&c, was)); err != nil {
			return "", err
		}
		tx.IdentifyDirectories(&c, was, survey)
		c.SpecGen++
		if lost, err = tx.Guard(c); err != nil {
			return "", err
		}
		if planned = c; r.DryRun {
			return "", record.ErrDryRun
		}
		tx.PutContainer(c)
		return c.CTID, nil
	})
	if errors.Is(err, record.ErrDryRun) {
		out, err := containerResponse(planned)
		return warn(out, cluster.CodeSpareLost, lost...), err
	}
	if err != nil {
		return nil, err
	}
	warnings, err := s.awaitGuestChange(ctx, before, st, r.Fields)
	if err != nil {
		return nil, err
	}
	ofPeers, err := s.awaitPeers(ctx, before, st, slices.Contains(r.Fields, cluster.FieldSecurityGroups))
	if err != nil {
		return nil, err
	}
	warnings = append(warnings, ofPeers...)
	out, err := s.containerNow(st, ctid)
	warn(warn(out, cluster.CodeUnconfirmed, warnings...), cluster.CodeSpareLost, lost...)
	if slices.ContainsFunc(r.Fields, func(f string) bool { return strings.HasPrefix(f, "rules.") }) {
		warn(out, cluster.CodeRuleBroken, brokenRules(st, ctid)...)
	}
	return out, err
}

// changeFiles is changeDisk and changeAttachments. One request may ask for both, and the node confirms or refuses them together.
func changeFiles(tx *placement.Txn, c *cluster.Container, spec *cluster.Spec, used *cluster.Usage) error {
	attached := *c
	err := cmp.Or(changeAttachments(tx.Tx, &attached, *spec), changeDisk(tx.State(), c, spec, used))
	c.AttachmentsBefore = attached.AttachmentsBefore
	return err
}

// brokenRules describes the placement rules of a container that do not hold.
func brokenRules(st *store.State, ctid string) (out []string) {
	bound := st.Containers().Where(func(c *cluster.Container) bool { return c.CTID == ctid || !c.Spec.Rules.IsZero() })
	for _, b := range verify.BrokenRules(slices.Collect(st.Nodes().Values()), slices.Collect(bound)) {
		if slices.Contains(b.CTIDs, ctid) {
			out = append(out, b.Object+": "+b.Text+"; "+b.Do)
		}
	}
	return out
}

// checkChange reports why c cannot have the new spec.
func checkChange(tx *placement.Txn, c cluster.Container, spec cluster.Spec, voters int) error {
	if err := spec.Validate(); err != nil {
		return err
	}
	reused := func(g cluster.GivenVolume) bool {
		_, had := c.Spec.Volume(g.Volume.Name)
		_, has := spec.Volume(g.Volume.Name)
		return has && !had
	}
	if err := record.NothingGiven(c); err != nil && (spec.Replica != c.Spec.Replica || slices.ContainsFunc(c.Given, reused)) {
		return err
	}
	if err := record.RequireSpecFormat(tx.State(), spec); err != nil {
		return err
	}
	if n, ok := tx.State().Nodes().Get(c.Node); ok && c.Spec.UnsupportedBy(n.Info.Features) == "" {
		if err := placement.CheckSupport(spec, n); err != nil {
			return err
		}
	}
	if err := tx.CheckResize(c, spec); err != nil {
		return err
	}
	if spec.HA != c.Spec.HA {
		return placement.CheckHA(tx.Tx, spec, c.Node, voters)
	}
	return nil
}

// changedSpec applies a request to the stored spec.
func changedSpec(c cluster.Container, from cluster.Spec, r *vzpb.SetContainerRequest) (spec cluster.Spec, err error) {
	if limit := len(cluster.FieldNames()); len(r.Edits) > limit {
		return spec, rpcerr.Invalid("edits", fmt.Sprint(len(r.Edits)), fmt.Sprintf("more than %d", limit), "send one per parameter")
	}
	spec = c.Spec
	fields := slices.Clone(r.Fields)
	for _, e := range r.Edits {
		spec, err = spec.Edit(cluster.ListEdit{Field: e.Field, Add: e.Add, Remove: e.Remove, Clear: e.Clear})
		if errors.Is(err, cluster.ErrNotInList) {
			return spec, rpcerr.Refuse("container %s: %v", record.Label(c), err)
		}
		if err != nil {
			return spec, err
		}
		fields = slices.DeleteFunc(fields, func(f string) bool { return f == e.Field })
	}
	if len(fields) == 0 && (len(r.Edits) > 0 || r.Rename != "") {
		return spec, nil
	}
	return spec.Take(from, fields)
}

package api

import (
	"cmp"
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// SetContainer implements the Cluster service.
func (s *Server) SetContainer(ctx context.Context, r *vzpb.SetContainerRequest) (*vzpb.ContainerResponse, error) {
	from, err := decodeSpec(r.SpecJson)
	if err != nil {
		return nil, err
	}
	voters, err := s.votersFor(ctx, from)
	if err != nil {
		return nil, err
	}
	st, ctid, _, err := s.reserve(ctx, "SetContainer", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		c, ok := tx.FindContainer(r.Name)
		if !ok {
			return "", rpcerr.UnknownContainer(r.Name)
		}
		if err := cmp.Or(record.Unlocked(tx.Tx, c), record.Usable(c)); err != nil {
			return "", err
		}
		spec, err := c.Spec.Take(from, r.Fields)
		if err != nil {
			return "", err
		}
		if err := hostRoot(ctx, record.Label(c), c.Spec.Privileged || spec.Privileged); err != nil {
			return "", err
		}
		if err := checkChange(tx, c, spec, voters); err != nil {
			return "", err
		}
		if spec.HA != c.Spec.HA {
			c.HAPending = spec.HA && c.Want == cluster.WantRunning // until its node confirms that it is under guard
		}
		c.Spec, c.Changed = spec, now
		c.SpecGen++
		tx.PutContainer(c)
		return c.CTID, nil
	})
	if err != nil {
		return nil, err
	}
	return s.containerNow(st, ctid)
}

// checkChange reports why c cannot have the new spec.
func checkChange(tx *placement.Txn, c cluster.Container, spec cluster.Spec, voters int) error {
	if err := spec.Validate(); err != nil {
		return err
	}
	if err := record.RequireFormat(tx.State(), cluster.Format2, "rules of placement"); err != nil && !spec.Rules.IsZero() {
		return err
	}
	if err := tx.CheckAddresses(c.CTID, spec.Net); err != nil {
		return err
	}
	if spec.Resources.Sub(c.Spec.Resources) != (cluster.Resources{}) {
		if err := tx.CheckResize(c, spec.Resources); err != nil {
			return err
		}
	}
	if spec.HA != c.Spec.HA {
		return placement.CheckHA(tx.Tx, spec, c.Node, voters)
	}
	return nil
}

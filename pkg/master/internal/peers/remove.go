package peers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// RemovedCounter is the counter that says: a master with this data directory was removed, and must never come back with it.
func RemovedCounter(instance string) string { return "removed-master-" + instance }

// RemoveServers takes the masters out of the agreement, one after the other, those that don't answer first.
func (m *Manager) RemoveServers(ctx context.Context, st *store.State, r *vzpb.RemoveMasterRequest) error {
	infos := WithEnrolled(m.List(ctx, st), st)
	voting := infos
	if m.members == nil {
		// Others decide, so any number of masters will do; the last one can't go because nobody could take over from it.
		voting = slices.Clone(infos)
		for i := range voting {
			voting[i].Voter = false
		}
	}
	if err := removable(voting, r.Ids, r.Force); err != nil {
		return err
	}
	if slices.Contains(r.Ids, m.cfg.ID) {
		to, err := Successor(infos, r.Ids)
		if err != nil {
			return err
		}
		if err := m.HandOver(ctx, to); err != nil {
			return status.Errorf(codes.Unavailable, "this master (%s) leads and could not hand over to %s before it is removed: %v; nothing was changed, try again", m.cfg.ID, to, err)
		}
		return rpcerr.NoLeader("this master hands the leadership over before it is removed")
	}
	if m.members == nil {
		return nil
	}
	var silent, answering []string
	for _, id := range r.Ids {
		switch info := infos[slices.IndexFunc(infos, func(i cluster.MasterInfo) bool { return i.ID == id })]; { // removable has found it
		case info.State != nil:
			answering = append(answering, id)
		case !info.NotJoined:
			silent = append(silent, id)
		}
	}
	for _, id := range append(silent, answering...) {
		if err := m.members.RemoveServer(ctx, id); err != nil {
			return rpcerr.ToStatus(fmt.Errorf("remove master %s: %w", id, err))
		}
		slog.Info("master removed", "master", id)
	}
	return nil
}

// removable tells whether the masters ids may go: those that remain must be able to decide without them. force lets an even number of
// voters remain; nothing lets the cluster lose its quorum.
func removable(infos []cluster.MasterInfo, ids []string, force bool) error {
	for i, id := range ids {
		if slices.Contains(ids[:i], id) {
			return rpcerr.Invalid("master", id, "named twice", "name each once")
		}
		if !slices.ContainsFunc(infos, func(m cluster.MasterInfo) bool { return m.ID == id }) {
			return rpcerr.NotFound("master %q: unknown; %s shows the masters", cluster.Ref{Kind: "master", Name: id}, diag.Do("master list"))
		}
	}
	before, after, answering := 0, 0, 0
	var silent []string
	for _, m := range infos {
		if !m.Voter {
			continue
		}
		before++
		if slices.Contains(ids, m.ID) {
			continue
		}
		if after++; m.State != nil {
			answering++
		} else {
			silent = append(silent, m.ID)
		}
	}
	quorum := after/2 + 1
	switch {
	case before == after:
		return nil // none of them votes
	case after == 0:
		return rpcerr.Refuse("the last voting master can't be removed: the cluster's state would be lost; add another one first")
	case answering < quorum:
		return rpcerr.Refuse("of the %d voting masters that would remain only %d answer (not %s), and %d are needed: the cluster would stop; bring them back or remove them first",
			after, answering, strings.Join(silent, ", "), quorum)
	case after%2 == 0 && !force:
		return rpcerr.Refuse("%d voting masters would remain: no more of them may fail than of %d; remove two at once, add another one first, or use --force", after, after-1)
	}
	return nil
}

// Successor chooses who takes over from a leader that is to be removed: the voter that is least behind.
func Successor(infos []cluster.MasterInfo, without []string) (string, error) {
	best := cluster.MasterInfo{}
	for _, m := range infos {
		if m.Voter && m.State != nil && !slices.Contains(without, m.ID) && (best.ID == "" || m.Lag < best.Lag) {
			best = m
		}
	}
	if best.ID == "" {
		return "", rpcerr.Refuse("no other voting master answers that could take the leadership over")
	}
	return best.ID, nil
}

// errStepDown ends a term on request.
var errStepDown = errors.New("asked to step down")

// HandOver has the leadership move to the master to (empty: to any). It returns when this master no longer leads, or with why it does.
func (m *Manager) HandOver(ctx context.Context, to string) error {
	if m.members != nil {
		return m.members.TransferLeadership(ctx, to)
	}
	if t := m.term.Load(); t != nil {
		t.Resign(errStepDown)
	}
	return nil
}

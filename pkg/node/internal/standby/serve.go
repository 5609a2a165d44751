package standby

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// session outlasts a stream, so that a round goes on after a cut.
type session struct {
	id     []byte
	taker  *rootcopy.Taker
	keeper *keeper
}

func (r *replica) newSession(c cluster.Container, id []byte) *session {
	limits := func(name string) rootsync.Limits {
		l := migrate.Limits(c, name)
		l.Uncached = cgroup.Throttled(c.Spec)
		return l
	}
	s := &session{id, rootcopy.NewTaker("", limits(""), nil), &keeper{replica: r, c: c}}
	s.taker.Keeper = s.keeper
	for _, v := range c.Spec.Volumes {
		s.taker.Volumes = append(s.taker.Volumes, rootcopy.Place{Name: v.Name, Limits: limits(v.Name)})
	}
	return s
}

func (r *replica) endSession() {
	if s := r.session; s != nil {
		if err := s.taker.Close(); err != nil {
			r.log.Warn("the end of replication", "ctid", r.ctid, "err", err)
		}
		s.keeper.save()
		r.session = nil
	}
	r.unwatch()
}

// Serve takes the rounds of c's owner, until the stream ends or somebody else needs the replica.
func (s *Store) Serve(c cluster.Container, open *vzpb.TransferOpen, stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply]) error {
	if err := cmp.Or(copies.CheckIDs(c), s.copies.CheckDisk()); err != nil {
		return rootcopy.Refuse(stream, err)
	}
	ctx, cancel := context.WithCancel(failpoint.About(stream.Context(), c.CTID))
	defer cancel()
	r := s.acquire(c.CTID)
	if err := r.admit(cancel); err != nil {
		r.release()
		return status.Error(codes.Unavailable, err.Error())
	}
	if r.session == nil || !bytes.Equal(r.session.id, open.Session) {
		r.endSession()
		r.session = r.newSession(c, open.Session)
		r.watch()
	}
	err := r.session.taker.Serve(ctx, stream, open)
	if err != nil {
		err = r.failed(ctx, err)
	}
	r.release()
	return rootcopy.Refuse(stream, err)
}

func (r *replica) admit(preempt context.CancelFunc) error {
	switch {
	case r.lent != nil || r.copies.Borrows(r.ctid):
		return errLent
	case sys.Exists(r.copies.RootDir(r.ctid)) || sys.Exists(r.movesFile(r.ctid)):
		return errors.New("the replica's node still has the container's previous copy")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.preempt = preempt; r.waiting > 0 {
		return errors.New("the replica is busy")
	}
	return nil
}

// failed gives back the room that a round has taken, and puts its error into words for the operator.
func (r *replica) failed(ctx context.Context, cause error) error {
	if full := r.full(); full != nil && writesFail(cause) {
		cause = fmt.Errorf("%w; %w", full, cause)
	}
	cramped := r.session.keeper.crampedTrees()
	if len(cramped) > 0 {
		r.cramped = append(r.cramped, cramped...)
	} else if rootsync.NoRoom(cause) { // no successor has helped
		r.cramped = nil
	}
	r.endSession()
	err := r.mend(ctx)
	if st := r.state; st != nil && st.Complete {
		err = errors.Join(err, r.sweepTrees(st.Trees))
	} else if rootsync.NoRoom(cause) {
		err = errors.Join(err, r.sweepTrees())
	}
	if err != nil {
		r.log.Error("a failed round is not undone yet", "ctid", r.ctid, "err", err)
	}
	if len(cramped) > 0 {
		cause = fmt.Errorf("an image is too full to be updated in place, so the next round sends it whole; a larger size avoids that (%w)", cause)
	} else if rootsync.NoRoom(cause) {
		cause = fmt.Errorf("the disk of the replica's node is full; free space there, or choose another node with --replica (%w)", cause)
	}
	r.set(r.state, cause)
	r.watch()
	return cause
}

// Close stores what the next agent would have to read again.
func (s *Store) Close() {
	held, _ := s.List()
	for _, h := range held {
		r := s.acquire(h.CTID)
		r.endSession()
		r.release()
	}
}

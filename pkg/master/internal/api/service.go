package api

import (
	"context"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/release"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/gc"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// fresh returns a snapshot for a linearizable read, and what was reported; or what this master has, if the caller wants no more.
func (s *Server) fresh(ctx context.Context) (*store.State, session.Snapshot, error) {
	if ctx.Value(staleContext{}) != nil {
		return s.stale(ctx)
	}
	t, err := s.leader()
	if err != nil {
		return nil, session.Snapshot{}, err
	}
	st, err := s.peers.Confirm(ctx)
	if err != nil {
		return nil, session.Snapshot{}, rpcerr.ToStatus(err)
	}
	seen, _ := t.Registry.Snapshot()
	return st, seen, nil
}

// view makes an answer of the records. A method that reads something and those that change it share one.
type view[R any] func(context.Context, *store.State) (*R, error)

// read answers with a view of a fresh snapshot.
func read[R any](ctx context.Context, s *Server, answer view[R]) (*R, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	return answer(ctx, st)
}

// write is [Server.mutate], and answers with a view of its result.
func write[R any](ctx context.Context, s *Server, method string, r keyed, answer view[R], fn func(*store.Tx, time.Time) (string, error)) (*R, error) {
	st, _, _, err := s.mutate(ctx, method, r, fn)
	if err != nil {
		return nil, err
	}
	return answer(ctx, st)
}

// jsonAnswer is a message that holds a record in its field `json`.
type jsonAnswer[M any] interface {
	*M
	proto.Message
	GetJson() []byte
}

// withJSON completes an answer with its record.
func withJSON[M any, P jsonAnswer[M]](out P, v any) (P, error) {
	b, err := record.Encode(v)
	m := out.ProtoReflect()
	m.Set(m.Descriptor().Fields().ByName("json"), protoreflect.ValueOfBytes(b))
	return out, err
}

// answerEach makes an answer of each record.
func answerEach[T, R any](records iter.Seq[T], answer func(T) (R, error)) (all []R, _ error) {
	for rec := range records {
		one, err := answer(rec)
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}

// eachWithJSON is [answerEach] for answers that hold nothing else.
func eachWithJSON[M any, P jsonAnswer[M], T any](records []T) ([]P, error) {
	return answerEach(slices.Values(records), func(rec T) (P, error) { return withJSON(P(new(M)), rec) })
}

// Status implements the Cluster service.
func (s *Server) Status(ctx context.Context, _ *vzpb.StatusRequest) (*vzpb.StatusResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	return withJSON(&vzpb.StatusResponse{}, s.status(st))
}

func (s *Server) status(st *store.State) cluster.Status {
	out := cluster.Status{
		Rev: uint64(st.Rev()), Version: cluster.Version, Templates: st.Templates().Len(),
		Alarms:     s.peers.Alarms(),
		Format:     record.Format(st),
		Nodes:      map[string]int{},
		Containers: map[string]int{},
	}
	if t := s.term.Load(); t != nil {
		out.Term, out.LedSince, out.Outlook = t.Number, t.Since, t.Outlook.Latest().Summary()
	}
	out.LeaderAddr, _ = s.store.Leader()
	for m := range st.Masters().All() {
		out.Masters = append(out.Masters, m)
		if m.APIAddr == out.LeaderAddr {
			out.Leader = m.ID
		}
	}
	for n := range st.Nodes().All() {
		out.Nodes[string(n.State)]++
		if n.Cordoned {
			out.Nodes["cordoned"]++
		}
	}
	now := s.present(st, session.Snapshot{})
	for c := range st.Containers().All() {
		out.Containers[string(now.status(&c))]++
	}
	for m := range st.Migrations().All() {
		if !m.Closed {
			out.Migrations++
		}
	}
	if s.peers.Gossip != nil {
		out.Gossip = map[string]int{}
		for _, g := range s.peers.Gossip.Members() {
			out.Gossip[string(g.State)]++
		}
	}
	return out
}

// releasedLike names a method with the same kind of job for the CLIs before format 6, whose 'job wait' takes an unknown one for finished.
var releasedLike = map[vzpb.Operation_Job]string{vzpb.Operation_RESTART: "StartContainer", vzpb.Operation_BATCH: "CreateBatch"}

// GetOperation implements the Cluster service.
func (s *Server) GetOperation(ctx context.Context, r *vzpb.GetOperationRequest) (*vzpb.GetOperationResponse, error) {
	if err := cluster.ValidateOpKey(r.OpKey); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	op, ok := st.Operations().Get(r.OpKey)
	if !ok {
		return nil, rpcerr.NotFound("operation %q: no change with this key was stored in the last %v", r.OpKey, gc.KeepOperations)
	}
	if like := releasedLike[declared.Job(op)]; like != "" && !release.Announced(ctx) {
		op.Method = like
	}
	if !seesSecrets(ctx) { // a guess of a request's secrets could be tested against it
		op.Hash = ""
	}
	return withJSON(&vzpb.GetOperationResponse{}, op)
}

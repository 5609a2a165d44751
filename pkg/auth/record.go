package auth

import (
	"context"
	"log/slog"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

type markKey struct{}

// MarkOf returns the mark of the record that was written before the call of ctx, for its operation to remember; empty: none was.
func MarkOf(ctx context.Context) string {
	m, _ := ctx.Value(markKey{}).(string)
	return m
}

// begin writes the record of a call that is about to be carried out. Only what is about security must not happen unrecorded: a full
// disk of the masters shall not keep anybody from moving containers away.
func (g *Guard) begin(ctx context.Context, r *Rule, req any) (context.Context, *audit.Record, error) {
	if g.Log == nil || !r.Recorded() {
		return ctx, nil, nil
	}
	overdrawn := g.overdrawn(ctx, r)
	if overdrawn && r.Method != vzpb.Cluster_RevokeAPIToken_FullMethodName { // that succeeds once for each token, and must always work
		return ctx, nil, tooOften(r)
	}
	strict := r.Changes == vzpb.Access_SECURITY
	rec := g.describe(ctx, r, req)
	var mark audit.Mark
	var err error
	if _, known := CallerOf(ctx); known && !overdrawn {
		rec.Event = audit.Begin
		mark, err = g.Log.Append(rec, strict)
	} else if err = g.Log.Err(); err == nil {
		// Only what he achieves is written: whoever can connect could fill the log with attempts, and the oldest records would go.
		return ctx, &rec, nil
	}
	if err != nil {
		slog.Error("the audit log can't be written", "method", r.Name(), "caller", rec.Caller, "err", err)
		if strict {
			return ctx, nil, status.Errorf(codes.FailedPrecondition, "%s: this master can't write its audit log, and such a change must not happen unrecorded; nothing was changed. "+
				"See 'vzctl-cluster status' and the master's log: is its disk full?", r.Name())
		}
		return ctx, nil, nil
	}
	rec.Begin = mark.Seq
	return context.WithValue(ctx, markKey{}, mark.String()), &rec, nil
}

// end writes how a call ended whose record begun is; if that was not written, only a success. An error's text may quote what was asked for, so only its code is taken.
func (g *Guard) end(r *Rule, begun *audit.Record, err error) {
	if begun == nil || begun.Event == "" && err != nil {
		return
	}
	rec := *begun
	rec.Event, rec.Result = audit.End, status.Code(err).String()
	if g.Object != nil && rec.Object != "" {
		rec.Object, rec.Epoch = g.Object(r.Method, rec.Object) // what was created has its number now
	}
	if rec.Begin != 0 && rec.Object == begun.Object { // else a search for the object does not find the record that has them
		rec.Params = nil
	}
	g.append(rec, r.Changes == vzpb.Access_SECURITY)
}

// denied writes that somebody was refused a change. Those without a certificate or a valid token are left out: they could fill the log.
func (g *Guard) denied(ctx context.Context, r *Rule, req any, err error) {
	if c, known := CallerOf(ctx); !known || r == nil || g.Log == nil || !r.Recorded() || unproven(ctx, err) || !g.take(c, true) {
		return
	}
	rec := g.describe(ctx, r, req)
	rec.Event, rec.Result = audit.Denied, status.Code(err).String()
	g.append(rec, false)
}

func (g *Guard) append(rec audit.Record, durable bool) {
	if _, err := g.Log.Append(rec, durable); err != nil {
		slog.Error("the audit log can't be written", "event", rec.Event, "method", rec.Method, "caller", rec.Caller, "op", rec.Op, "result", rec.Result, "err", err)
	}
}

// describe says who asks for what; req may be nil. Of the request it takes what the rule names, and nothing else.
func (g *Guard) describe(ctx context.Context, r *Rule, req any) audit.Record {
	rec := audit.Record{Method: r.Name()}
	if c, ok := CallerOf(ctx); ok {
		rec.Caller, rec.Serial, rec.Via = c.Peer.String(), c.Serial, c.Via
	}
	if key, there := r.op.in(req); there {
		rec.Op = clip(key[0])
	}
	if refs, there := r.object.in(req); there {
		rec.Object = clip(strings.Join(refs, ","))
		if g.Object != nil && rec.Object != "" {
			rec.Object, rec.Epoch = g.Object(r.Method, rec.Object)
		}
	}
	for _, p := range r.log {
		values, _ := p.in(req)
		if v := clip(strings.Join(values, ",")); v != "" && v != "false" && v != "0" {
			if rec.Params == nil {
				rec.Params = map[string]string{}
			}
			rec.Params[p.name()] = v
		}
	}
	return rec
}

// clip keeps one request from filling the log.
func clip(s string) string {
	if r := []rune(s); len(r) > 200 {
		return string(r[:197]) + "..."
	}
	return s
}

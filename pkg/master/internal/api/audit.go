package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	auditRecords = 100 // in an answer, unless another number is asked for
	// auditTimeout is how long the other masters may take to read their logs.
	auditTimeout = 8 * time.Second
)

// objectOf is what the audit log calls the object of a request.
func (s *Server) objectOf(method, ref string) (object string, epoch uint64) {
	if declared.Named(method).Operation.GetObject() == vzpb.Operation_CONTAINER {
		if c, ok := s.store.View().FindContainer(ref); ok {
			return c.CTID, uint64(c.Epoch)
		}
	}
	return ref, 0
}

// ReadAudit implements the Cluster service.
func (s *Server) ReadAudit(ctx context.Context, r *vzpb.ReadAuditRequest) (*vzpb.ReadAuditResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	masters := slices.Collect(st.Masters().Values())
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	reports := make([]audit.Report, len(masters))
	records := make([][]audit.Record, len(masters))
	var wg sync.WaitGroup
	for i, m := range masters {
		wg.Go(func() {
			var err error
			if records[i], reports[i], err = s.auditOf(ctx, m, r); err != nil {
				reports[i] = audit.Report{Master: m.ID, Error: record.ClipText(err.Error())}
			}
		})
	}
	wg.Wait()
	all := slices.Concat(records...)
	slices.SortStableFunc(all, func(a, b audit.Record) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Master, b.Master), cmp.Compare(a.Seq, b.Seq))
	})
	return auditResponse(all[max(0, len(all)-limitOf(r)):], reports)
}

func limitOf(r *vzpb.ReadAuditRequest) int {
	return int(min(cmp.Or(r.Limit, auditRecords), cluster.MaxAuditRecords))
}

func auditResponse(records []audit.Record, reports []audit.Report) (*vzpb.ReadAuditResponse, error) {
	out := &vzpb.ReadAuditResponse{}
	var err, err2 error
	out.RecordsJson, err = record.Encode(append([]audit.Record{}, records...))
	out.ReportsJson, err2 = record.Encode(reports)
	return out, errors.Join(err, err2)
}

// auditOf asks one master.
func (s *Server) auditOf(ctx context.Context, rec cluster.Master, r *vzpb.ReadAuditRequest) (records []audit.Record, report audit.Report, err error) {
	if rec.ID == s.cfg.ID {
		return s.ownAudit(r)
	}
	conn, err := s.peers.Conns.Master(rec.APIAddr)
	if err != nil {
		return nil, report, err
	}
	resp, err := vzpb.NewClusterClient(conn).MasterAudit(ctx, r)
	if err != nil {
		return nil, report, err
	}
	var reports []audit.Report
	if err := errors.Join(json.Unmarshal(resp.RecordsJson, &records), json.Unmarshal(resp.ReportsJson, &reports)); err != nil {
		return nil, report, err
	}
	if len(reports) != 1 || reports[0].Master != rec.ID {
		return nil, report, fmt.Errorf("another master answers at %s", rec.APIAddr)
	}
	return records, reports[0], nil
}

// MasterAudit implements the Cluster service, on every master.
func (s *Server) MasterAudit(_ context.Context, r *vzpb.ReadAuditRequest) (*vzpb.ReadAuditResponse, error) {
	records, report, err := s.ownAudit(r)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return auditResponse(records, []audit.Report{report})
}

func (s *Server) ownAudit(r *vzpb.ReadAuditRequest) ([]audit.Record, audit.Report, error) {
	report := audit.Report{Master: s.cfg.ID}
	if s.cfg.Audit == nil {
		return nil, report, errors.New("this master keeps no audit log")
	}
	if r.Verify {
		report, err := s.cfg.Audit.Verify(auditMarks(s.store.View()))
		if errors.Is(err, audit.ErrBroken) {
			err = nil // the report says it
		}
		return nil, report, err
	}
	records, err := s.cfg.Audit.Newest(limitOf(r), func(rec audit.Record) bool {
		about := r.Object == "" || rec.Object == r.Object || slices.Contains(strings.Split(rec.Object, ","), r.Object)
		return (r.Caller == "" || rec.Caller == r.Caller) && about && (r.Op == "" || rec.Op == r.Op)
	})
	return records, report, err
}

// auditMarks are what the operations remember of their records.
func auditMarks(st *store.State) []audit.Mark {
	var marks []audit.Mark
	for op := range st.Operations().All() {
		if mark, err := audit.ParseMark(op.Audit); err == nil {
			marks = append(marks, mark)
		}
	}
	return marks
}

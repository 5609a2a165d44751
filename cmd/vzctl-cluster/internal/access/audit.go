package access

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func AuditCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("audit", "the audit log: who changed what",
		auditListCommand(a), auditVerifyCommand(a))
}

// readAudit asks for records, or how the masters' logs stand.
func readAudit(ctx context.Context, a *app.Invocation, req *vzpb.ReadAuditRequest) (records []audit.Record, reports []audit.Report, err error) {
	resp, err := client.Query(ctx, a.API(), vzpb.ClusterClient.ReadAudit, req)
	err = cmp.Or(err, client.Decode(resp.GetRecordsJson(), &records), client.Decode(resp.GetReportsJson(), &reports))
	return records, reports, err
}

func auditListCommand(a *app.Invocation) *cobra.Command {
	var user, object, op string
	var number uint32
	cmd := &cobra.Command{
		Use:   "list",
		Short: "list the audit records of all masters, the newest last",
		Long: "list the audit records of all masters, the newest last. Each change has a record from before it (begin) and one from after it (end, with the result);\n" +
			"a begin without an end belongs to a master that exited in between. Refused requests are listed too (denied).",
		Example: "  vzctl-cluster audit list --user alice -n 20",
	}
	f := cmd.Flags()
	f.StringVar(&user, "user", "", "only what this user did, `NAME`")
	f.StringVar(&object, "object", "", "only records about this object: a `CTID`, node, template, user or master")
	f.StringVar(&op, "op", "", "only the operation with this `KEY`")
	f.Uint32VarP(&number, "number", "n", 100, "how many records at most, `N`")
	_ = cmd.RegisterFlagCompletionFunc("user", completeUser(a)) // fails only for a flag that does not exist
	return app.Listing(a, cmd, auditColumns(), "time,event,caller,method,object,params,result",
		func(ctx context.Context, _ []string, _ *app.ListFlags) ([]audit.Record, error) {
			req := &vzpb.ReadAuditRequest{Limit: number, Object: object, Op: op}
			if number > cluster.MaxAuditRecords {
				fmt.Fprintf(a.Err, "warning: at most %d records are listed; select older ones with --user, --object or --op\n", cluster.MaxAuditRecords)
			}
			if user != "" {
				req.Caller = "user " + user
			}
			records, reports, err := readAudit(ctx, a, req)
			for _, r := range reports {
				if r.Error != "" {
					fmt.Fprintf(a.Err, "warning: the records of master %s are missing here: %s\n", r.Master, cli.Line(r.Error))
				}
			}
			return records, err
		})
}

func auditColumns() []cli.Column[audit.Record] {
	type d = audit.Record
	return []cli.Column[d]{
		{Name: "time", Title: "TIME", Help: "when it was written", Value: func(r d) any { return r.Time.UTC().Format("2006-01-02T15:04:05.000000000Z") },
			Text: func(r d) string { return app.Stamp(r.Time) }},
		app.TextColumn("event", "EVENT", "begin, end, denied, or recovered (the log itself, after a loss of power)", func(r d) string { return string(r.Event) }),
		app.TextColumn("caller", "CALLER", "who: a user, a master or a node", func(r d) string { return r.Caller }),
		app.TextColumn("method", "METHOD", "what", func(r d) string { return r.Method }),
		app.TextColumn("object", "OBJECT", "the object of the request", func(r d) string { return r.Object }),
		app.TextColumn("params", "PARAMS", "the request's other parameters", func(r d) string { return strings.Join(app.Entries(r.Params, "%s=%s"), " ") }),
		app.TextColumn("result", "RESULT", "the result", func(r d) string { return r.Result }),
		{Name: "epoch", Title: "EPOCH", Help: "of the container", Right: true, Value: func(r d) any { return r.Epoch }},
		app.TextColumn("op", "OP", "operation key", func(r d) string { return r.Op }),
		app.TextColumn("master", "MASTER", "the master that executed it", func(r d) string { return r.Master }),
		app.TextColumn("via", "VIA", "the master that forwarded it", func(r d) string { return r.Via }),
		app.TextColumn("serial", "SERIAL", "of the caller's certificate", func(r d) string { return r.Serial }),
		{Name: "seq", Title: "SEQ", Help: "number of the record in its master's log", Right: true, Value: func(r d) any { return r.Seq }},
	}
}

func auditVerifyCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "verify",
		Short: "check that the audit logs are complete and unchanged",
		Long: "check that the audit logs are intact: each record must chain to the one before it, and the records of the operations of the last 24 hours must be those\n" +
			"that the masters remember. The exit code is 4 if a log is not intact and 8 if one could not be read.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, reports, err := readAudit(cmd.Context(), a, &vzpb.ReadAuditRequest{Verify: true})
			if err != nil {
				return err
			}
			var bad, silent []string
			for _, r := range reports {
				if r.Problem != "" {
					bad = append(bad, fmt.Sprintf("master %s: %s", r.Master, r.Problem))
				}
				if r.Error != "" {
					silent = append(silent, fmt.Sprintf("master %s: %s", r.Master, r.Error))
				}
			}
			switch {
			case len(bad) > 0:
				return app.Failed(cli.Conflict, reports, "the audit log was changed or damaged: %s", strings.Join(append(bad, silent...), "; "))
			case len(silent) > 0:
				return app.Failed(cli.Partial, reports, "the audit logs that could be read are intact; not read: %s", strings.Join(silent, "; "))
			}
			records := uint64(0)
			for _, r := range reports {
				if r.First > 0 {
					records += r.Last - r.First + 1
				}
			}
			return a.Result(reports, "the audit logs of %d masters are intact: %d records", len(reports), records)
		},
	}
}

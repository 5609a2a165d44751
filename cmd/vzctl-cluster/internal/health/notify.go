package health

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func NotifyCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("notify", "webhooks and mail for failed backups, failovers, stale replicas and ended maintenance",
		notifySetCommand(a), notifyListCommand(a), notifyTestCommand(a), notifyDeleteCommand(a))
}

func notifySetCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var urlFile, headerFile, passwordFile string
	req := &vzpb.SetNotifyTargetRequest{}
	cmd := &cobra.Command{
		Use:   "set NAME --url-file FILE | --mail-to ADDRESS --mail-from ADDRESS --smtp HOST",
		Short: "add a target, or replace all of its settings",
		Long:  "add a target, or replace all of its settings. Secrets are read from files, where - is stdin, and are never shown again.",
		Example: "  echo https://chat.example.org/hooks/KEY | vzctl-cluster notify set chat --url-file - --topics backup-failed,failover\n" +
			"  vzctl-cluster notify set ops --mail-to ops@example.org --mail-from vz@example.org --smtp mail.example.org",
		RunE: func(cmd *cobra.Command, args []string) error {
			var headers string
			if err := cmp.Or(readSecret(a, "url-file", urlFile, &req.Url), readSecret(a, "header-file", headerFile, &headers),
				readSecret(a, "smtp-password-file", passwordFile, &req.SmtpPassword)); err != nil {
				return err
			}
			req.OpKey, req.Name, req.Headers = o.Key(), args[0], strings.FieldsFunc(headers, func(r rune) bool { return r == '\n' })
			resp, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.SetNotifyTarget, req)
			return a.Report(err, json.RawMessage(resp.GetJson()), "target %s is set; try it with 'notify test %[1]s'", req.Name)
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&req.Topics, "topics", nil, "a `LIST` out of "+topicsText(cluster.Topics())+" (default: all)")
	f.StringVar(&urlFile, "url-file", "", "the `FILE` with the webhook's URL")
	f.StringVar(&headerFile, "header-file", "", "a `FILE` with headers for the webhook, each a line 'Name: value'")
	f.StringArrayVar(&req.MailTo, "mail-to", nil, "a recipient's `ADDRESS`; can be repeated")
	f.StringVar(&req.MailFrom, "mail-from", "", "the sender's `ADDRESS`")
	f.StringVar(&req.SmtpServer, "smtp", "", "the mail server, `HOST[:PORT]`")
	f.StringVar(&req.SmtpTls, "smtp-tls", "", "`MODE`: starttls (the default, port 587), tls (465) or none (25)")
	f.StringVar(&req.SmtpUser, "smtp-user", "", "log in as `USER`")
	f.StringVar(&passwordFile, "smtp-password-file", "", "the `FILE` with that user's password")
	return o.Command(cmd)
}

// readSecret does not name the file in an error: somebody may have given the secret in its place.
func readSecret(a *app.Invocation, flag, file string, to *string) error {
	if file == "" {
		return nil
	}
	in, err := a.Open(file)
	if err != nil {
		return cli.Errorf(cli.Usage, "--%s: %v; give a file, or - for stdin", flag, errors.Unwrap(err))
	}
	defer in.Close()
	text, err := cli.ReadText(in, 16<<10)
	if *to = strings.TrimRight(text, "\n"); err != nil || *to == "" || !utf8.ValidString(text) {
		return cli.Errorf(cli.Usage, "--%s: it is empty, or not a text of at most 16 KiB", flag)
	}
	return nil
}

func topicsText(topics []cluster.Topic) string {
	return app.Joined(app.Texts(topics, func(t cluster.Topic) string { return string(t) }))
}

func notifyListCommand(a *app.Invocation) *cobra.Command {
	type d = cluster.NotifyTarget
	columns := []cli.Column[d]{
		{Name: "name", Title: "NAME", Help: "of the target", Value: func(t d) any { return t.Name }},
		{Name: "to", Title: "TO", Help: "the webhook's host, or the recipients", Value: func(t d) any { return cmp.Or(t.Webhook, strings.Join(t.Mail.To, ",")) }},
		{Name: "topics", Title: "TOPICS", Help: "the topics that it receives", Value: func(t d) any { return topicsText(t.Topics) }},
		{Name: "pending", Title: "PENDING", Help: "queued notifications", Right: true, Value: func(t d) any { return t.Pending }},
		{Name: "success", Title: "LAST_SUCCESS", Help: "when it last accepted a message", Value: func(t d) any { return app.Stamp(t.LastSuccess) }},
		{Name: "error", Title: "ERROR", Help: "why the latest attempt failed", Value: func(t d) any { return t.LastError }},
	}
	cmd := &cobra.Command{Use: "list", Short: "list the targets, and how their last messages went"}
	return app.Listing(a, cmd, columns, "name,to,topics,pending,success,error", app.Records[d](a, vzpb.ClusterClient.ListNotifyTargets, &vzpb.ListNotifyTargetsRequest{}))
}

func notifyTestCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "test NAME",
		Short: "have the leader send a test message now",
		RunE: func(cmd *cobra.Command, args []string) error {
			resp, err := client.Query(cmd.Context(), a.API(), vzpb.ClusterClient.TestNotifyTarget, &vzpb.TestNotifyTargetRequest{Name: args[0]})
			return a.Report(err, json.RawMessage(resp.GetJson()), "target %s has accepted a test message", args[0])
		},
	}
}

func notifyDeleteCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "delete NAME",
		Short: "remove a target, with the notifications that wait for it",
		RunE: func(cmd *cobra.Command, args []string) error {
			resp, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.RemoveNotifyTarget, &vzpb.RemoveNotifyTargetRequest{OpKey: o.Key(), Name: args[0]})
			return a.Report(err, json.RawMessage(resp.GetJson()), "target %s is removed", args[0])
		},
	})
}

package containers

import (
	"cmp"
	"strings"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/internal/shell"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// labels has the lines of show that are not called as their flag is.
var labels = map[string]string{cluster.FieldAddresses: "ip", cluster.FieldInodes: "inode change", cluster.FieldTags: "tags", cluster.FieldMaxDataLoss: "max data loss"}

// paramRows are the lines of show for a container's parameters.
func paramRows(d lookup.ContainerDoc) (rows app.Rows) {
	s, c := &d.Spec, app.OrZero(app.OrZero(d.Usage).Counters)
	own := map[string]string{
		cluster.FieldLayout: string(s.Layout.OrDir()), cluster.FieldSwap: cli.FormatSize(s.SwapBytes),
		cluster.FieldInterfaces: strings.Join(app.Texts(s.Net.Interfaces, cluster.Interface.String), " "),
		cluster.FieldHA:         haText(d.Container), cluster.FieldPostCopy: app.When(s.PostCopy, "allowed"), cluster.FieldInodes: app.When(s.AllowInodeChange, "allowed"),
		cluster.FieldReplica: "", cluster.FieldReplicaInterval: "", // see replicaRows
		cluster.FieldRestart:     app.When(s.Restart != "" || s.HA, string(s.RestartPolicy())),
		cluster.FieldUserData:    "",                                                   // it may have secrets
		cluster.FieldEnv:         strings.Join(app.Texts(s.Env, cluster.EnvName), " "), // likewise
		cluster.FieldApplication: app.When(s.Application, "yes"),
		cluster.FieldEntrypoint:  strings.Join(app.Texts(s.Entrypoint, shell.Word), " "), cluster.FieldCommand: strings.Join(app.Texts(s.Command, shell.Word), " "),
	}
	unenforced := map[string]bool{cluster.FieldDisk: c.DiskSpace.Unenforced, cluster.FieldDiskInodes: c.DiskInodes.Unenforced,
		cluster.FieldIOPrio: c.IOPrioUnenforced, cluster.FieldIOLimit: c.IOBytes.Unenforced, cluster.FieldIOPSLimit: c.IOOps.Unenforced}
	for _, p := range cluster.Params() {
		text, special := own[p.Field]
		if !special {
			text = specflags.Text(p, s)
		}
		switch lift, liftable := cluster.ParamOf(p.LiftedBy); {
		case p.Lifts(), text == "":
			continue
		case liftable && lift.IsSet(s):
			text = specflags.Unlimited + " (" + text + " reserved)"
		case (p.Field == cluster.FieldSwap || p.Field == cluster.FieldNumProc) && p.Value(s).Uint() == p.Max:
			text = specflags.Unlimited
		case p.Unit == cluster.UnitByteRate || p.Unit == cluster.UnitOpRate:
			text += "/s"
		case p.Field == cluster.FieldLayout && d.DiskBefore != nil:
			text += " (being changed)"
		}
		if unenforced[p.Field] {
			text += " (" + notEnforced + ")"
		}
		rows.Add(cmp.Or(labels[p.Field], p.Flag), text)
	}
	return rows
}

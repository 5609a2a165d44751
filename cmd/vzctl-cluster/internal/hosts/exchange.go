package hosts

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// liveText is a node's group, and after an arrow the others that take its containers.
func liveText(d client.NodeStatus) string {
	switch e := d.Exchange; {
	case e == nil:
		return ""
	case e.Group == 0:
		return "no"
	case len(e.To) == 0:
		return strconv.Itoa(e.Group)
	}
	return fmt.Sprintf("%d->%s", d.Exchange.Group, targetGroups(*d.Exchange))
}

func targetGroups(e cluster.Exchange) string {
	return strings.Join(app.Texts(e.To, strconv.Itoa), ",") + app.When(e.MoreTo > 0, fmt.Sprintf(",+%d", e.MoreTo))
}

// exchangeRows are the lines of node show about live migration.
func exchangeRows(d client.NodeStatus) (rows app.Rows) {
	e := app.OrZero(d.Exchange)
	if why := cmp.Or(d.Info.Features.NotLive, e.Reason); why != "" {
		return app.Rows{{"live migration", "no: " + why}}
	}
	rows.AddIf(e.Group != 0, "live migration", "within group %d%s", e.Group, app.When(len(e.To) > 0, ", and to group "+targetGroups(e)))
	for _, o := range e.Obstacles {
		rows.AddIf(o.To != "", "not live", "to group %d: %s", o.Group, o.To)
		rows.AddIf(o.From != "", "not live", "from group %d: %s", o.Group, o.From)
	}
	return rows
}

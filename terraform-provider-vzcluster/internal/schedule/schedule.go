// Package schedule is the resource vzcluster_backup_schedule.
package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// Kind is the resource.
var Kind = kind.Kind{
	Name: "backup_schedule",
	Doc:  "The backup schedule of a container, of a pool or of all containers. The last two need an admin. Destroying it deletes no backup.",
	Attributes: []kind.Attribute{
		{Name: "container_id", Type: kind.String, Fixed: true, Doc: "The container's `id`. Give this, `pool` or `all`."},
		{Name: "pool", Type: kind.String, Fixed: true, Doc: "It covers the containers of this pool that have no schedule of their own."},
		{Name: "all", Type: kind.Bool, Fixed: true, Doc: "It covers the containers that have no other schedule."},
		{Name: "repository", Type: kind.String, Mode: kind.Required, Doc: "The name of a restic repository that the nodes know."},
		{Name: "schedule", Type: kind.String, Default: "@daily", Doc: "A cron expression."},
		{Name: "keep_last", Type: kind.Number, Doc: "How many of the latest backups stay. Without any `keep_` attribute, all do."},
		{Name: "keep_hourly", Type: kind.Number, Doc: "For how many hours one stays."},
		{Name: "keep_daily", Type: kind.Number, Doc: "For how many days one stays."},
		{Name: "keep_weekly", Type: kind.Number, Doc: "For how many weeks one stays."},
		{Name: "keep_monthly", Type: kind.Number, Doc: "For how many months one stays."},
		{Name: "keep_yearly", Type: kind.Number, Doc: "For how many years one stays."},
		{Name: "exclude", Type: kind.List, Same: sameExclusions, Doc: "Shell patterns of paths that backups leave out."},
		{Name: "id", Type: kind.String, Mode: kind.Computed, Doc: "`container/CTID`, `pool/NAME` or `all`."},
	},
	ID: id, Validate: validate, Create: create, Read: read,
	Update: func(ctx context.Context, c *kind.Call, _, planned object.Object) error {
		return store(ctx, c, planned, planned.Text("schedule"))
	},
	Delete: func(ctx context.Context, c *kind.Call, prior object.Object) error { return store(ctx, c, prior, "") },
}

func id(o object.Object) string {
	if ctid := o.Text("container_id"); ctid != "" {
		return "container/" + ctid
	}
	return cluster.BackupPolicy{Pool: o.Text("pool")}.ID()
}

func counts(r *cluster.Retention) map[string]*uint32 {
	return map[string]*uint32{"keep_last": &r.Last, "keep_hourly": &r.Hourly, "keep_daily": &r.Daily, "keep_weekly": &r.Weekly, "keep_monthly": &r.Monthly, "keep_yearly": &r.Yearly}
}

func sameExclusions(want, have object.Object) bool {
	w, err := cluster.ParseExclusions(object.Strings(want["exclude"]))
	h, _ := cluster.ParseExclusions(object.Strings(have["exclude"]))
	return err == nil && slices.Equal(w.List(), h.List())
}

func validate(config object.Object) error {
	scopes := slices.DeleteFunc([]any{config["container_id"], config["pool"], config["all"]}, func(v any) bool { return v == "" || v == false })
	if len(scopes) != 1 && object.Known(scopes) {
		return errors.New("give exactly one of container_id, pool and all = true")
	}
	if ctid := config.Text("container_id"); ctid != "" {
		if err := cluster.ValidateCTID(ctid); err != nil {
			return kind.In("container_id", err)
		}
	}
	for name := range counts(&cluster.Retention{}) {
		if config.Int(name) > math.MaxUint32 {
			return kind.In(name, errors.New("it is too large"))
		}
	}
	_, err := cluster.ParseExclusions(object.Strings(config["exclude"]))
	return cmp.Or(kind.In("exclude", err), kind.Check(config, "pool", cluster.ValidatePool), kind.Check(config, "repository", cluster.ValidateRepository),
		kind.Check(config, "schedule", checkShape))
}

// checkShape leaves the fields' values to the masters.
func checkShape(expression string) error {
	fields := strings.Fields(expression)
	if len(fields) > 0 && strings.Contains(fields[0], "TZ=") {
		fields = fields[1:]
	}
	if len(fields) == 5 || len(fields) > 0 && strings.HasPrefix(fields[0], "@") {
		return nil
	}
	return fmt.Errorf(`%q is not a schedule such as "30 2 * * *", "@daily" or "@every 6h"`, expression)
}

func create(ctx context.Context, c *kind.Call, planned object.Object) (string, error) {
	if err := store(c.Creating(ctx), c, planned, planned.Text("schedule")); err != nil {
		return "", err
	}
	return id(planned), nil
}

// store removes the schedule if the expression is empty.
func store(ctx context.Context, c *kind.Call, o object.Object, expression string) error {
	options := client.BackupOptions{Repository: o.Text("repository"), Exclude: object.Strings(o["exclude"])}
	for name, count := range counts(&options.Keep) {
		*count = uint32(o.Int(name))
	}
	ctid := o.Text("container_id")
	if ctid == "" {
		return c.SetBackupPolicy(ctx, o.Text("pool"), expression, options)
	}
	return c.WhenUnlocked(ctx, ctid, func() error {
		_, err := c.SetBackupSchedule(ctx, ctid, expression, options)
		return err
	})
}

func read(ctx context.Context, c *kind.Call, prior object.Object) (object.Object, error) {
	wanted := prior.Text("id")
	missing := cli.Errorf(client.NotFound, "there is no schedule for %s", wanted)
	if name, ok := strings.CutPrefix(wanted, "container/"); ok {
		s, err := c.Container(ctx, name)
		if b := s.Backups; err == nil && b.Own() && !b.Skipped {
			return describe(s.CTID, cluster.BackupPolicy{Repository: b.Repository, Schedule: b.Schedule, Keep: b.Keep, Exclude: b.Exclude}), nil
		}
		return nil, cmp.Or(err, error(missing))
	}
	if wanted != "all" && !strings.HasPrefix(wanted, "pool/") {
		return nil, fmt.Errorf("%q is not container/CTID, pool/NAME or all", wanted)
	}
	all, err := c.BackupPolicies(ctx)
	for _, p := range all {
		if p.ID() == wanted {
			return describe("", p), nil
		}
	}
	return nil, cmp.Or(err, error(missing))
}

func describe(ctid string, p cluster.BackupPolicy) object.Object {
	o := object.Object{"container_id": ctid, "pool": p.Pool, "all": ctid == "" && p.Pool == "", "repository": p.Repository, "schedule": p.Schedule,
		"exclude": object.List(p.Exclude.List())}
	for name, count := range counts(&p.Keep) {
		o[name] = int64(*count)
	}
	o["id"] = id(o)
	return o
}

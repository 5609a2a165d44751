package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	oursContainer = "bench"
	oursAddress   = "10.77.1.1"
	netPrefix     = "/16" // of the lab's subnet
	settleTimeout = time.Minute
)

// ours is the product, as an operator uses it.
type ours struct {
	c         *harness.Cluster
	on        string
	moved     bool
	standby   bool
	loaded    bool     // pgbench's container exists
	templates []string // imported so far
}

func (*ours) name() string    { return oursName }
func (*ours) address() string { return oursAddress }
func (o *ours) host() string  { return o.on }

func (o *ours) create(ctx context.Context, p part) error {
	o.standby = p.Standby
	o.on = hosts[0]
	if p.systemd() {
		return o.createGuest(ctx, p)
	}
	if err := o.importTemplate(ctx, templateName); err != nil {
		return err
	}
	_, err := o.c.Must(ctx, "create", oursContainer, "--ostemplate", templateName, "--ram", fmt.Sprintf("%dM", roomMiB(p.dataMiB())),
		"--ipadd", oursAddress+netPrefix, "--on", hosts[0], "--start")
	return err
}

func (o *ours) run(ctx context.Context, script string) error {
	_, err := o.c.Must(ctx, "exec", oursContainer, "--", "sh", "-c", script)
	return err
}

// roomMiB is the memory that a Redis with so much data is given.
func roomMiB(mib int) int { return 512 + mib + mib/2 }

func (o *ours) move(ctx context.Context, to string, limit time.Duration) (Move, error) {
	var r cluster.Migration
	args := []string{"migrate", oursContainer, "--to", to, fmt.Sprint("--standby=", o.standby)}
	if limit > 0 && o.moved { // the first move tells the cluster how fast it is
		args = append(args, "--max-downtime", limit.String())
	}
	if err := o.c.JSON(ctx, &r, args...); err != nil {
		if limit > 0 && strings.Contains(err.Error(), "is the limit") { // see migrate.TooLongError
			return Move{Refused: true}, nil
		}
		if limit > 0 && strings.Contains(err.Error(), "reached its limit") {
			return Move{Refused: true, Overran: true}, nil
		}
		return Move{}, err
	}
	o.moved = true
	m := moveOf(r)
	var err error
	m.CRIU, err = o.criuTime(r)
	return m, err
}

// criuTime adds up what the two agents have logged as CRIU's own time in a migration.
func (o *ours) criuTime(r cluster.Migration) (sum time.Duration, err error) {
	line := regexp.MustCompile(`msg="criu's own time" .*migration=` + r.ID + ` .*took=(\S+)`)
	for _, host := range []string{r.Source, r.Target} {
		log, err := os.ReadFile(o.c.Lab.LogPath(host, lab.RoleNode))
		if err != nil {
			return 0, err
		}
		found := line.FindSubmatch(log)
		if found == nil {
			return 0, fmt.Errorf("the log of %s lacks CRIU's time in migration %s", host, r.ID)
		}
		took, err := time.ParseDuration(string(found[1]))
		if err != nil {
			return 0, err
		}
		sum += took
	}
	return sum, nil
}

func (o *ours) settle(ctx context.Context) (bool, error) {
	on, err := o.c.OneCopy(ctx, oursContainer, settleTimeout)
	if err != nil {
		return false, err
	}
	o.on = on
	return true, nil
}

func (o *ours) destroy(ctx context.Context) error {
	errLoad := o.endLoad(ctx)
	_, err := o.c.Must(ctx, "destroy", oursContainer, "--force")
	return errors.Join(errLoad, err)
}

package harness

import (
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Replica reads the status of a container's replica and kept copies.
func (c *Cluster) Replica(ctx context.Context, name string) (cluster.ReplicaStatus, error) {
	var doc struct {
		Status cluster.ReplicaStatus `json:"replica_status"`
	}
	err := c.JSON(ctx, &doc, "show", name)
	return doc.Status, err
}

// AwaitReplica waits until a container's replica has a status that ok accepts.
func (c *Cluster) AwaitReplica(ctx context.Context, name string, limit time.Duration, ok func(cluster.ReplicaStatus) bool) (s cluster.ReplicaStatus, err error) {
	err = Poll(ctx, "the replica of "+name, limit, func() (err error) {
		if s, err = c.Replica(ctx, name); err == nil && !ok(s) {
			_ = Pause(ctx, 200*time.Millisecond) // Poll notices
			err = fmt.Errorf("%+v", s)
		}
		return err
	})
	return s, err
}

// Replicated waits until a container's replica has all that was written before the call.
func (c *Cluster) Replicated(ctx context.Context, name string, limit time.Duration) (cluster.ReplicaStatus, error) {
	since := time.Now()
	asked := since // no later than the answer
	return c.AwaitReplica(ctx, name, limit, func(s cluster.ReplicaStatus) bool {
		defer func() { asked = time.Now() }()
		return s.Ready && s.Fault == "" && asked.Add(-s.Age).After(since)
	})
}

// Postgres runs a script in a container of the template debian-postgres, with the server's programs at hand.
func (c *Cluster) Postgres(ctx context.Context, name, script string) (string, error) {
	return c.Must(ctx, PostgresArgs(name, script)...)
}

// PostgresArgs is the command line of [Cluster.Postgres].
func PostgresArgs(name, script string) []string {
	return []string{"exec", name, "--", "sh", "-ec", "export PATH=$(echo /usr/lib/postgresql/*/bin):$PATH PGHOST=$(hostname -i) PGUSER=postgres; " + script}
}

// AwaitPostgres waits until that server answers.
func (c *Cluster) AwaitPostgres(ctx context.Context, name string) error {
	return Poll(ctx, "PostgreSQL", 2*time.Minute, func() error {
		_, err := c.Postgres(ctx, name, "psql -c 'select 1' || { sleep 0.2; false; }")
		return err
	})
}

package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// API asks the masters directly, and goes from one to the next until one answers: for tests that ask while masters die.
type API struct {
	conns []*grpc.ClientConn
	stubs []vzpb.ClusterClient
}

// API connects to all masters. It is to be closed.
func (c *Cluster) API() (*API, error) {
	addrs, err := c.Lab.Masters()
	if err != nil {
		return nil, err
	}
	a := &API{}
	for _, addr := range addrs {
		conn, err := c.Lab.Dial(addr)
		if err != nil {
			a.Close()
			return nil, err
		}
		a.conns, a.stubs = append(a.conns, conn), append(a.stubs, vzpb.NewClusterClient(conn))
	}
	return a, nil
}

// Close ends the connections.
func (a *API) Close() {
	for _, c := range a.conns {
		_ = c.Close() // nothing is in flight any more
	}
}

// oneTry is how long one master may take to answer before the next one is asked.
const oneTry = 2 * time.Second

// Ask calls one master after the other until one answers. A change has to carry its operation key, so that it is done once.
func Ask[T any](ctx context.Context, a *API, call func(context.Context, vzpb.ClusterClient) (T, error)) (T, error) {
	for {
		var errs []error
		for _, s := range a.stubs {
			one, cancel := context.WithTimeout(ctx, oneTry)
			v, err := call(one, s)
			cancel()
			if err == nil {
				return v, nil
			}
			errs = append(errs, err)
		}
		if err := Pause(ctx, 100*time.Millisecond); err != nil {
			var none T
			return none, errors.Join(append(errs, err)...)
		}
	}
}

// Container reads a container's record.
func (a *API) Container(ctx context.Context, name string) (ct cluster.Container, err error) {
	r, err := Ask(ctx, a, func(ctx context.Context, s vzpb.ClusterClient) (*vzpb.ListContainersResponse, error) {
		return s.ListContainers(ctx, &vzpb.ListContainersRequest{Name: name})
	})
	if err != nil {
		return ct, err
	}
	if len(r.Containers) != 1 {
		return ct, fmt.Errorf("%d containers are called %s", len(r.Containers), name)
	}
	return ct, json.Unmarshal(r.Containers[0].Json, &ct)
}

// Migration reads the record of one of a container's migrations.
func (a *API) Migration(ctx context.Context, ctid, id string) (m cluster.Migration, err error) {
	r, err := Ask(ctx, a, func(ctx context.Context, s vzpb.ClusterClient) (*vzpb.ListMigrationsResponse, error) {
		return s.ListMigrations(ctx, &vzpb.ListMigrationsRequest{Name: ctid, All: true})
	})
	if err != nil {
		return m, err
	}
	for _, one := range r.Migrations {
		m = cluster.Migration{} // what a record does not have would stay that of the one before
		if err := json.Unmarshal(one.Json, &m); err != nil || m.ID == id {
			return m, err
		}
	}
	return m, fmt.Errorf("there is no migration %s", id)
}

// Leader names the master that leads.
func (a *API) Leader(ctx context.Context) (string, error) {
	r, err := Ask(ctx, a, func(ctx context.Context, s vzpb.ClusterClient) (*vzpb.StatusResponse, error) {
		return s.Status(ctx, &vzpb.StatusRequest{})
	})
	if err != nil {
		return "", err
	}
	var st cluster.Status
	return st.Leader, json.Unmarshal(r.Json, &st)
}

// Findings are those of `verify` about some objects, such as "node n1", as one error; without any object, all. Notes are none.
func (a *API) Findings(ctx context.Context, objects ...string) error {
	r, err := Ask(ctx, a, func(ctx context.Context, s vzpb.ClusterClient) (*vzpb.VerifyResponse, error) {
		return s.Verify(ctx, &vzpb.VerifyRequest{})
	})
	if err != nil {
		return err
	}
	var all []cluster.Finding
	if err := json.Unmarshal(r.Json, &all); err != nil {
		return err
	}
	for _, f := range all {
		about := func(object string) bool { return strings.HasPrefix(f.Object+" ", object+" ") }
		if f.Severity != cluster.Note && (len(objects) == 0 || slices.ContainsFunc(objects, about)) {
			err = errors.Join(err, fmt.Errorf("verify: %s: %s: %s", f.Object, f.Code, f.Text))
		}
	}
	return err
}

// Pause waits for d, or until ctx ends.
func Pause(ctx context.Context, d time.Duration) error { return wait.Sleep(ctx, d) }

// Poll asks f again and again until it has no objection, for at most limit. It asks less often as time passes, since most f start a program.
func Poll(ctx context.Context, what string, limit time.Duration, f func() error) error {
	for begin := time.Now(); ; {
		err := f()
		if err == nil {
			return nil
		}
		if time.Since(begin) > limit || ctx.Err() != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		if ended := Pause(ctx, min(20*time.Millisecond+time.Since(begin)/10, 300*time.Millisecond)); ended != nil {
			return fmt.Errorf("%s: %w: %w", what, err, ended)
		}
	}
}

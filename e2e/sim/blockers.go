package sim

import (
	"context"
	"errors"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// checking is the point at which an agent checks a container.
const checking = "engine.check"

// Blockers implements [node.Checker]: a container whose name begins with "device" cannot migrate live. The disk is measured anew.
func (e *engine) Blockers(ctx context.Context, ctid string) (cluster.Blockers, error) {
	if err := e.m.w.reach(ctx, e.proc, checking); err != nil {
		return nil, err
	}
	if found := e.devices(ctid); found != nil {
		return found, nil
	}
	c, _ := e.m.w.records.View().Containers().Get(ctid)
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	return c.Outgrown(e.m.diskUsed), nil
}

func (e *engine) devices(ctid string) cluster.Blockers {
	if strings.HasPrefix(e.m.w.nameOf(ctid), "device") {
		return cluster.Blockers{{Code: "device", Reason: "it holds a device", Remedy: "close it"}}
	}
	return nil
}

// refusal is what only a host itself finds: a container with "not-n2" in its name can neither start on n2 nor arrive there, until all faults end.
func (m *machine) refusal(c cluster.Container) error {
	if strings.Contains(c.Name, "not-"+m.name) && !m.w.finishing.Load() {
		return errors.New("its bridge is gone")
	}
	return nil
}

// CheckStart implements [inventory.StartChecker].
func (k keeper) CheckStart(_ context.Context, c cluster.Container, part vzpb.CheckStartRequest_Part) error {
	if part == vzpb.CheckStartRequest_INIT || part == vzpb.CheckStartRequest_BINDS {
		return nil
	}
	return k.m.refusal(c)
}

// TryStart implements [migrate.StartProver].
func (e tasker) TryStart(_ context.Context, a migrate.Attempt, _ bool) error {
	return e.CheckNetworks(a)
}

// CheckNetworks implements [migrate.StartProver].
func (e tasker) CheckNetworks(a migrate.Attempt) error { return e.m.refusal(a.Container) }

package node

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	firstReprobe = 5 * time.Second
	maxReprobe   = time.Minute
)

func (a *Agent) nodeInfo() cluster.NodeInfo {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.info
}

// reprobe probes the host again, with backoff, for as long as the runtime finds it degraded: CRIU may have timed out on a busy boot, and shared storage may
// be mounted late.
func (a *Agent) reprobe(ctx context.Context) error {
	for pause := firstReprobe; a.rt.reprober != nil && a.rt.reprober.Degraded(a.nodeInfo()); pause = min(2*pause, maxReprobe) {
		done := make(chan struct{})
		timer := time.AfterFunc(pause, func() { // on its own goroutine: hung storage must not keep the agent from exiting
			defer close(done)
			a.updateInfo(ctx)
		})
		select {
		case <-done:
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		}
	}
	return nil
}

func (a *Agent) updateInfo(ctx context.Context) {
	info, err := a.cfg.Runtime.Info(ctx)
	if err != nil {
		a.log.Error("probe host", "err", err)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if f := &a.info.Features; f.NotLive != "" {
		f.CRIU, f.CRIUVersion, f.NotLive = info.Features.CRIU, info.Features.CRIUVersion, info.Features.NotLive
		if a.info.Twins = info.Twins; f.NotLive == "" {
			a.log.Info("live migration is available", "criu", f.CRIU)
		}
	}
	a.info.Storage = info.Storage
	a.wake()
}

package checkpoint

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// mend does the cleanup of a CRIU that may have been killed: it ends the repair mode of TCP, in which a socket cannot send, puts back the
// options of sockets, and removes temporary links. The rest cannot be done for CRIU, so [dump.halt] avoids it.
func (s *Dumper) mend() error {
	if s.sound {
		return nil
	}
	m, err := s.boxes.Cgroups().Manager(s.c)
	if err != nil {
		return err
	}
	all, err := cgroup.Pids(m)
	if err != nil {
		return err
	}
	n, err := criu.EndTCPRepair(all)
	if s.sound = err == nil; n > 0 {
		s.log.Info("took sockets out of repair mode", "sockets", n)
	}
	if err := s.carry.PutBackOptions(); err != nil { // that must not keep it frozen
		s.log.Error("an option of a socket was lost in the aborted dump", "err", err)
	}
	removed := make(chan struct{})
	go func() {
		defer close(removed)
		ctx, cancel := context.WithTimeout(context.Background(), lookLimit)
		defer cancel()
		g := &carry.Guest{Container: s.c, Init: sys.FindInit(all), Pids: func() ([]int, error) { return all, nil }}
		defer g.Close()
		defer g.Until(ctx)()
		if err := files.RemoveTemporaryLinks(g); err != nil && !carry.Gone(err) {
			s.log.Warn("files named link_remap.N may be left in the container; remove them", "err", err)
		}
	}()
	select {
	case <-removed:
	case <-time.After(wait.Grace / 2): // it goes on beside the container
	}
	return err
}

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// worker has all that is under way for one container, and decides what may overlap. It is guarded by the agent's mu.
//
//	this        begins when          and meanwhile
//	job         it is free           the sender pauses, unless the job is a task that only reads
//	task        it is free           it is a job until it unlocks the container; no other task begins
//	migration   it is not inHands    the sender pauses
//	sender      it is free           it gives way to all of these
//	session     its door is open     no migration or task can dump the container
//	check       no other is running  whoever asks shares it
//	shutdown    it is finished       nothing else begins
type worker struct {
	job      *job
	task     *task        // until the masters have its result
	moves    []*migration // until the masters have closed them
	sender   *replicaSender
	sessions []*execSession
	check    *check
	pruned   [3]uint64 // see startPrune
}

// job is a worker's exclusive use of its container: an action, the first part of a task, or the host's shutdown.
type job struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	starts bool
	// guarded: it starts a container that may be started elsewhere when the lease ends, by an order of this epoch.
	guarded bool
	epoch   cluster.Epoch
	ended   bool // only what has become of it is still to be looked at
}

// move returns the migration that has the container; nil if none has.
func (w worker) move() *migration {
	if i := slices.IndexFunc(w.moves, (*migration).active); i >= 0 {
		return w.moves[i]
	}
	return nil
}

func (w worker) working() bool { return w.job != nil && !w.job.ended }

// inHands tells whether a job or a migration is changing the container.
func (w worker) inHands() bool { return w.working() || w.move() != nil }

// free tells whether the container is in nobody's hands, and the result of its last job was looked at.
func (w worker) free() bool { return w.job == nil && w.move() == nil }

// finished is free, and no migration's source still serves pages or forwards frames.
func (w worker) finished() bool {
	return w.job == nil && !slices.ContainsFunc(w.moves, func(m *migration) bool { return !m.over })
}

// door says why nobody may enter the container now; nil if one may.
func (w worker) door() error {
	switch {
	case slices.ContainsFunc(w.moves, (*migration).closedDoor):
		return errors.New("the container is being moved; try again when its migration is over")
	case w.task != nil && w.task.quiesced:
		return errors.New("the container's memory is being saved; try again in a moment")
	}
	return nil
}

// idle tells whether w has nothing to remember.
func (w worker) idle() bool {
	return w.job == nil && w.task == nil && w.sender == nil && w.check == nil && len(w.moves)+len(w.sessions) == 0 && w.pruned == [3]uint64{}
}

// workers are by CTID. Idle ones are dropped, so nobody keeps one after releasing the agent's mu.
type workers map[string]*worker

// of returns a container's worker to look at.
func (all workers) of(ctid string) worker {
	if w := all[ctid]; w != nil {
		return *w
	}
	return worker{}
}

// edit returns it for a change.
func (all workers) edit(ctid string) *worker {
	if all[ctid] == nil {
		all[ctid] = &worker{}
	}
	return all[ctid]
}

func (all workers) inHands() map[string]bool {
	ctids := map[string]bool{}
	for ctid, w := range all {
		if w.inHands() {
			ctids[ctid] = true
		}
	}
	return ctids
}

func (all workers) add(m *migration) {
	w := all.edit(m.ctid())
	w.moves = append(w.moves, m)
}

// migrations iterates over those of all containers.
func (all workers) migrations(yield func(*migration) bool) {
	for _, w := range all {
		for _, m := range w.moves {
			if !yield(m) {
				return
			}
		}
	}
}

// migration finds one by its ID; nil if there is none.
func (all workers) migration(id string) *migration {
	for m := range all.migrations {
		if m.begin.Attempt.ID == id {
			return m
		}
	}
	return nil
}

func without[T comparable](list []T, gone T) []T {
	return slices.DeleteFunc(list, func(v T) bool { return v == gone })
}

// claim gives a free container to a job, until [Agent.release]. Called with mu held.
func (a *Agent) claim(ctid string, j job) *job {
	j.ctx, j.cancel = context.WithCancelCause(a.ctx)
	a.workers.edit(ctid).job = &j
	return &j
}

func (a *Agent) spawn(j *job, run func()) {
	a.tasks.Go(func() error {
		defer j.cancel(nil)
		run()
		return nil
	})
}

func (a *Agent) release(ctid string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.workers.edit(ctid).job = nil
}

// onlyReads tells whether replication may go on beside a task.
func onlyReads(t cluster.Task) bool {
	return (t.Kind == cluster.TaskBackup || t.Kind == cluster.TaskSnapshot) && !t.Memory
}

// pauseSender returns when a container's sender has let go of it. The caller has the container in its hands, so none starts until it is done.
func (a *Agent) pauseSender(ctid string) {
	a.mu.Lock()
	s := a.workers.of(ctid).sender
	if s == nil || s.cancel == nil {
		a.mu.Unlock()
		return
	}
	s.cancel()
	done := s.done
	a.mu.Unlock()
	<-done
}

// enter counts an exec session in, if the door is open.
func (a *Agent) enter(ctid string, s *execSession) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.workers.edit(ctid)
	if err := w.door(); err != nil {
		return err
	}
	w.sessions = append(w.sessions, s)
	return nil
}

func (a *Agent) leave(ctid string, s *execSession) {
	defer close(s.ended)
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.workers.edit(ctid)
	w.sessions = without(w.sessions, s)
}

// quiesce closes the door of a container that is about to be dumped, by setting its migration's or task's flag: a process that came in
// from outside can't be dumped.
func (a *Agent) quiesce(ctid string, quiesced *bool, advice string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	*quiesced = true
	if n := len(a.workers.of(ctid).sessions); n > 0 {
		return fmt.Errorf("%d exec session(s) open in the container: end them first%s", n, advice)
	}
	return nil
}

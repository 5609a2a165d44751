package standby

import "fmt"

// Rounds send only what has changed at the owner, so they would never repair what another program on this host does to a replica.

// watch lasts until the session ends, or a migration or a failover takes the trees.
func (r *replica) watch() {
	if r.state == nil || r.lent != nil || r.copies.Borrows(r.ctid) {
		return
	}
	dirs := []string{r.dir()}
	ids, err := names(r.dir("trees"))
	for _, id := range ids {
		dirs = append(dirs, r.tree(id)) // an image's is elsewhere
	}
	if err == nil {
		err = r.sentry.Watch(r.ctid, func() { r.alarm(r.ctid) }, dirs...)
	}
	if err != nil {
		r.log.Warn("changes to a replica on this host are found only by the owner's next connection", "ctid", r.ctid, "err", err)
	}
}

func (s *Store) alarm(ctid string) {
	if !s.sentry.Alarmed(ctid) {
		return
	}
	r := s.acquire(ctid)
	defer r.release()
	if s.sentry.Alarmed(ctid) {
		r.endSession()
	}
}

// unwatch makes a replica that was changed incomplete. The owner's next connection compares all its files.
func (r *replica) unwatch() {
	change := r.sentry.Release(r.ctid)
	if change == nil || r.state == nil {
		return
	}
	st := state{Container: r.state.Container, Trees: r.state.Trees}
	err := r.write(st)
	if err == nil {
		st = *r.state
	}
	r.log.Error("a replica was changed on this host", "ctid", r.ctid, "change", change, "err", err)
	r.set(&st, fmt.Errorf("the replica cannot be used until the next round has repaired it: on its node %w", change))
}
